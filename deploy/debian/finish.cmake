# Before the package is closed: manuals and the list of changes compressed, as
# Debian's policy wants them.
set(share "${CPACK_TEMPORARY_INSTALL_DIRECTORY}/usr/share")
file(WRITE "${share}/doc/avocet/changelog"
  "avocet (${CPACK_PACKAGE_VERSION}) stable; urgency=medium\n\n"
  "  * Release ${CPACK_PACKAGE_VERSION}.\n\n"
  " -- ${CPACK_PACKAGE_CONTACT}  Thu, 01 Jan 2026 00:00:00 +0000\n")
file(GLOB files "${share}/man/man*/*.[1-9]" "${share}/doc/avocet/changelog")
foreach(file ${files})
  execute_process(COMMAND gzip -9nf "${file}" COMMAND_ERROR_IS_FATAL ANY)
endforeach()

# Only the PostgreSQL plugin and the PostgreSQL and Kafka sinks need these
# libraries, so the package just suggests them. An entry without a package tells
# dpkg-shlibdeps to add no dependency. CPack removes the folder afterwards.
# libraft is part of the package.
file(WRITE "${CPACK_TEMPORARY_INSTALL_DIRECTORY}/debian/shlibs.local"
  "libpq 5\nlibrdkafka 1\nlibraft 0\n")
