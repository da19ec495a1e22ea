# avocetd and avocetctl
file(GLOB_RECURSE http_sources CONFIGURE_DEPENDS http/*.c)
file(GLOB daemon_sources CONFIGURE_DEPENDS avocetd/*.c)
file(GLOB json_sources CONFIGURE_DEPENDS json/*.c)
file(GLOB_RECURSE client_sources CONFIGURE_DEPENDS avocetctl/*.c import/*.c)

# JSON and URL helpers that the server and the client share.
add_library(admin_json STATIC ${json_sources}
  ${PROJECT_SOURCE_DIR}/plugins/kit/rights_json.c)
target_link_libraries(admin_json PUBLIC plugins sink_common base PkgConfig::JANSSON OpenSSL::Crypto)

# avocetctl without main(). It needs libcurl, so the daemon must not link it.
list(REMOVE_ITEM client_sources ${CMAKE_CURRENT_SOURCE_DIR}/avocetctl/cli/avocetctl.c)
add_library(admin_client STATIC ${client_sources}
  ${PROJECT_SOURCE_DIR}/broker/sinks/option.c)
target_link_libraries(admin_client PUBLIC admin_json plugins state cluster storage base
  OpenSSL::SSL PkgConfig::CURL)

# These embed files with http/assets/embed.h. A compiler cache would not notice that one has changed.
set(embedding_sources assets/api_docs.c assets/dashboard.c assets/openapi.c operations/config_text.c)
list(TRANSFORM embedding_sources PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/http/)
list(REMOVE_ITEM http_sources ${embedding_sources})
add_library(admin_assets OBJECT ${embedding_sources})
target_link_libraries(admin_assets PRIVATE admin_json broker PkgConfig::EVENT_SSL)
set_target_properties(admin_assets PROPERTIES C_COMPILER_LAUNCHER "")

add_library(admin_http STATIC ${http_sources} $<TARGET_OBJECTS:admin_assets>)
target_link_libraries(admin_http PUBLIC admin_json broker PkgConfig::EVENT_SSL
  ${ARGON2_LIBRARY})
# Link-time optimisation loses the symbols that http/assets/embed.h defines in assembly.
set_target_properties(admin_http admin_assets PROPERTIES INTERPROCEDURAL_OPTIMIZATION OFF)
include(dashboard/embed.cmake)
embed_dashboard()
# Files that are part of the program.
file(GLOB docs CONFIGURE_DEPENDS api-docs/*)
set_source_files_properties(http/assets/openapi.c http/assets/api_docs.c PROPERTIES
  OBJECT_DEPENDS "${docs}"
  COMPILE_DEFINITIONS API_DOCS="${CMAKE_CURRENT_SOURCE_DIR}/api-docs")
set(example ${PROJECT_SOURCE_DIR}/deploy/avocet.conf)
set_source_files_properties(http/operations/config_text.c PROPERTIES
  OBJECT_DEPENDS ${example} COMPILE_DEFINITIONS EXAMPLE="${example}")

add_executable(avocetd ${daemon_sources})
target_link_libraries(avocetd PRIVATE admin_http broker ${allocator})
install(TARGETS avocetd RUNTIME DESTINATION ${CMAKE_INSTALL_SBINDIR})

add_executable(avocetctl avocetctl/cli/avocetctl.c)
target_link_libraries(avocetctl PRIVATE admin_client)
install(TARGETS avocetctl RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
bundle_libraft(avocetd avocetctl)
# The way from the one to the other, under any prefix.
file(RELATIVE_PATH installed_daemon ${CMAKE_INSTALL_FULL_BINDIR}
  ${CMAKE_INSTALL_FULL_SBINDIR}/avocetd)
set_source_files_properties(avocetctl/offline.c PROPERTIES
  COMPILE_DEFINITIONS INSTALLED_DAEMON="${installed_daemon}")

# deploy/release.sh writes the file COMMIT, for --version.
set(version_suffix "")
if(EXISTS ${PROJECT_SOURCE_DIR}/COMMIT)
  file(STRINGS ${PROJECT_SOURCE_DIR}/COMMIT commit LIMIT_COUNT 1)
  set(version_suffix " (commit ${commit})")
endif()
set_source_files_properties(avocetd/avocetd.c avocetctl/cli/avocetctl.c PROPERTIES
  COMPILE_DEFINITIONS "VERSION_SUFFIX=\"${version_suffix}\"")
