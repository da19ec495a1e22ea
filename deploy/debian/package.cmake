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
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
foreach(file conffiles preinst postinst prerm postrm)
  list(APPEND CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
    ${CMAKE_CURRENT_SOURCE_DIR}/debian/${file})
endforeach()

install(FILES debian/copyright DESTINATION ${CMAKE_INSTALL_DOCDIR})
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_CURRENT_SOURCE_DIR}/debian/finish.cmake)
include(CPack)
