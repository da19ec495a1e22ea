# What the built-in plugins need besides their folders: bcrypt, and patterns in
# authorization rules.
pkg_check_modules(CRYPT REQUIRED IMPORTED_TARGET GLOBAL libxcrypt)
target_sources(plugins PRIVATE kit/pattern.c kit/selector.c)
target_link_libraries(plugins PUBLIC PkgConfig::CRYPT PkgConfig::PCRE2)

# Plugins that need libraries of their own: shared objects, which a node loads if
# its configuration names them. They lie where the programs look for them
# (plugins/host/load.c): ../lib/avocet from there, here as on a system.
file(GLOB base_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/base/*.c
  ${PROJECT_SOURCE_DIR}/base/io/*.c
  ${PROJECT_SOURCE_DIR}/base/net/*.c ${PROJECT_SOURCE_DIR}/base/os/*.c)
add_library(base_shared STATIC ${base_sources})
target_link_libraries(base_shared PUBLIC flags PkgConfig::EVENT OpenSSL::Crypto)
set_target_properties(base_shared PROPERTIES POSITION_INDEPENDENT_CODE ON
  C_VISIBILITY_PRESET hidden)

# What the PostgreSQL plugin and the PostgreSQL sink have in common.
pkg_check_modules(PQ IMPORTED_TARGET GLOBAL libpq>=14)
if(NOT PQ_FOUND)
  message(FATAL_ERROR "libpq 14 is required. Run "
    "'deploy/dependencies.sh build', or install libpq-dev.")
endif()
add_library(libpq_shared STATIC libpq/connection.c libpq/conninfo.c kit/error_line.c)
target_link_libraries(libpq_shared PUBLIC flags PkgConfig::PQ)
set_target_properties(libpq_shared PROPERTIES POSITION_INDEPENDENT_CODE ON
  C_VISIBILITY_PRESET hidden)

# `parts`: of kit/, what the plugin needs. Its tests link the same objects.
function(shared_plugin folder parts)
  get_filename_component(name ${folder} NAME)
  list(TRANSFORM parts PREPEND kit/)
  list(TRANSFORM parts APPEND .c)
  file(GLOB sources CONFIGURE_DEPENDS ${folder}/*.c)
  add_library(${name}_objects OBJECT ${sources} ${parts})
  target_link_libraries(${name}_objects PUBLIC flags PkgConfig::EVENT ${ARGN})
  add_library(${name}_plugin MODULE)
  target_link_libraries(${name}_plugin PRIVATE ${name}_objects base_shared)
  target_link_options(${name}_plugin PRIVATE -Wl,--exclude-libs,ALL)
  if(NOT SANITIZE AND NOT FUZZ) # their runtime comes from the program
    target_link_options(${name}_plugin PRIVATE -Wl,--no-undefined)
  endif()
  set_target_properties(${name}_objects PROPERTIES POSITION_INDEPENDENT_CODE ON
    C_VISIBILITY_PRESET hidden)
  set_target_properties(${name}_plugin PROPERTIES PREFIX "" OUTPUT_NAME ${name}
    LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib/avocet)
  install(TARGETS ${name}_plugin LIBRARY DESTINATION lib/avocet)
endfunction()

shared_plugin(http "endpoint;options;sockets;template;web" PkgConfig::CURL PkgConfig::JANSSON
  OpenSSL::Crypto)
pkg_check_modules(JOSE REQUIRED IMPORTED_TARGET GLOBAL jose)
shared_plugin(jwt "endpoint;filter;options;pattern;rights;rights_json;selector;sockets;template;web"
  PkgConfig::JOSE PkgConfig::CURL PkgConfig::JANSSON PkgConfig::PCRE2 OpenSSL::Crypto)
shared_plugin(rewrite "filter;options" PkgConfig::PCRE2)
shared_plugin(webhook "endpoint;filter;options;sockets;template" PkgConfig::CURL
  PkgConfig::JANSSON OpenSSL::Crypto)
shared_plugin(postgresql "filter;options;pattern;rights;rights_json;selector" libpq_shared
  PkgConfig::JANSSON PkgConfig::PCRE2 PkgConfig::CRYPT ${ARGON2_LIBRARY} OpenSSL::Crypto)
target_sources(postgresql_objects PRIVATE passwd/bcrypt.c passwd/check.c
  passwd/digest.c passwd/import.c passwd/record.c ../base/sched/background.c)
# A thread of libcurl's that looks up a name may outlive the plugin, and so
# do the threads that cache patterns (kit/pattern.h).
foreach(name http jwt postgresql webhook)
  target_link_options(${name}_plugin PRIVATE -Wl,-z,nodelete)
endforeach()

file(GLOB mqtt_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/broker/mqtt/*.c)
add_library(mqtt_shared STATIC ${mqtt_sources})
target_link_libraries(mqtt_shared PUBLIC base_shared)
set_target_properties(mqtt_shared PROPERTIES POSITION_INDEPENDENT_CODE ON
  C_VISIBILITY_PRESET hidden)
shared_plugin(${PROJECT_SOURCE_DIR}/broker/bridge "options" OpenSSL::SSL)
target_link_libraries(bridge_plugin PRIVATE mqtt_shared)

add_subdirectory(sinks)
