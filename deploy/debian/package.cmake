# The Debian package: `cpack --preset release`.
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME avocet)
set(CPACK_PACKAGE_CONTACT "Avocet maintainers <maintainers@avocet.invalid>"
  CACHE STRING "Maintainer of the package")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "clustered MQTT broker")
set(CPACK_PACKAGE_DESCRIPTION
"MQTT 3.1, 3.1.1 and 5.0, over TCP, TLS and WebSocket. Three nodes replicate
sessions, queues, retained and delayed messages, so that acknowledged messages
survive the loss of a node. A single node runs as a cluster of one.")
set(CPACK_PACKAGING_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)

set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
string(JOIN ", " CPACK_DEBIAN_PACKAGE_DEPENDS
  "systemd | systemd-standalone-sysusers"
  "systemd | systemd-standalone-tmpfiles"
  tzdata
  # Names such as US/Eastern. Debian 12 has them in tzdata; its libc identifies it.
  "tzdata-legacy | libc6 (<< 2.37)")
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "mosquitto-clients, libpq5, librdkafka1")

# The modes must not depend on the umask of the checkout. CPack's own "strict permission" would
# make the file "triggers" executable.
function(control_files)
  cmake_parse_arguments(PARSE_ARGV 0 arg "" "" "FILES;MODE")
  foreach(file ${arg_FILES})
    configure_file(debian/${file} debian/${file} COPYONLY FILE_PERMISSIONS ${arg_MODE})
    list(APPEND CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_BINARY_DIR}/debian/${file})
  endforeach()
  return(PROPAGATE CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA)
endfunction()
set(readable OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
control_files(FILES conffiles triggers MODE ${readable})
control_files(FILES preinst postinst prerm postrm
  MODE ${readable} OWNER_EXECUTE GROUP_EXECUTE WORLD_EXECUTE)

install(FILES debian/copyright DESTINATION ${CMAKE_INSTALL_DOCDIR})
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_CURRENT_SOURCE_DIR}/debian/finish.cmake)
include(CPack)
