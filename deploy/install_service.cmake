# Part of the installation (and of packaging, which installs below /usr):
# unit, user, modes and first configuration, with the places of this prefix.

string(REGEX REPLACE "/+$" "" prefix "${CMAKE_INSTALL_PREFIX}")
if(NOT IS_ABSOLUTE "${sbindir}")
  set(sbindir "${prefix}/${sbindir}")
endif()
if(NOT IS_ABSOLUTE "${bindir}")
  set(bindir "${prefix}/${bindir}")
endif()
if(NOT IS_ABSOLUTE "${sysconfdir}")
  if(prefix STREQUAL "/usr")
    set(sysconfdir "/${sysconfdir}")
  else()
    set(sysconfdir "${prefix}/${sysconfdir}")
  endif()
endif()

# install_service(FILE DIRECTORY NAME)
function(install_service file directory name)
  file(READ "${source}/${file}" text)
  string(REPLACE /usr/sbin/ "${sbindir}/" text "${text}")
  string(REPLACE /usr/bin/avocetctl "${bindir}/avocetctl" text "${text}")
  string(REPLACE /etc/avocet "${sysconfdir}/avocet" text "${text}")
  file(WRITE "${scratch}/installed/${name}" "${text}")
  file(INSTALL "${scratch}/installed/${name}" DESTINATION "${directory}")
endfunction()

foreach(unit avocet.service avocet-backup.service avocet-backup.timer)
  install_service(${unit} "${prefix}/lib/systemd/system" ${unit})
endforeach()
install_service(sysusers.conf "${prefix}/lib/sysusers.d" avocet.conf)
install_service(tmpfiles.conf "${prefix}/lib/tmpfiles.d" avocet.conf)

# A configuration that is there already is its owner's.
if(NOT EXISTS "$ENV{DESTDIR}${sysconfdir}/avocet/avocet.conf")
  install_service(first.conf "${sysconfdir}/avocet" avocet.conf)
endif()
file(MAKE_DIRECTORY "$ENV{DESTDIR}${sysconfdir}/avocet/conf.d")
