# What is installed beside the programs: a service's unit, user and
# configuration; manuals; completion; what plugins need. And the package.

# ---- manuals. That of the configuration is the commented example.
find_program(AWK awk REQUIRED)
set(manual ${CMAKE_CURRENT_BINARY_DIR}/avocet.conf.5)
add_custom_command(OUTPUT ${manual}
  COMMAND ${AWK} -f ${CMAKE_CURRENT_SOURCE_DIR}/man/avocet.conf.5.awk
    ${CMAKE_CURRENT_SOURCE_DIR}/avocet.conf > ${manual}
  DEPENDS avocet.conf man/avocet.conf.5.awk
  VERBATIM)
add_custom_target(manuals ALL DEPENDS ${manual})
install(FILES man/avocetd.8 DESTINATION ${CMAKE_INSTALL_MANDIR}/man8)
install(FILES man/avocetctl.1 DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
install(FILES ${manual} DESTINATION ${CMAKE_INSTALL_MANDIR}/man5)

install(FILES completion/avocetctl.bash RENAME avocetctl
  DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
install(FILES completion/avocetctl.zsh RENAME _avocetctl
  DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/vendor-completions)

# ---- what plugins are built with, one to begin with, every option, and programs
# that use a node
install(FILES ${PROJECT_SOURCE_DIR}/plugins/api/avocet_plugin.h
  DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/avocet)
file(GLOB examples CONFIGURE_DEPENDS LIST_DIRECTORIES false examples/*)
install(FILES ${PROJECT_SOURCE_DIR}/plugins/example/example.c avocet.conf
  ${examples} DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples)
file(GLOB go_example CONFIGURE_DEPENDS examples/go/*.go examples/go/go.*)
install(FILES ${go_example} DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples/go)

# ---- the service, whose files name their places, known only at that moment; and the manual
install(CODE "
  set(root \"${PROJECT_SOURCE_DIR}\")
  set(docdir \"${CMAKE_INSTALL_DOCDIR}\")
  set(source \"${CMAKE_CURRENT_SOURCE_DIR}\")
  set(scratch \"${CMAKE_CURRENT_BINARY_DIR}\")
  set(bindir \"${CMAKE_INSTALL_BINDIR}\")
  set(sbindir \"${CMAKE_INSTALL_SBINDIR}\")
  set(sysconfdir \"${CMAKE_INSTALL_SYSCONFDIR}\")")
install(SCRIPT install_manual.cmake)
install(SCRIPT install_service.cmake)

include(debian/package.cmake)
