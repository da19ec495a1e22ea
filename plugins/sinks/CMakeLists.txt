# The destinations of sinks. Each is a shared object, lib/avocet/sink_TYPE.so,
# so that only a node that uses it needs its client library.
pkg_check_modules(RDKAFKA IMPORTED_TARGET GLOBAL rdkafka>=2)
if(NOT RDKAFKA_FOUND)
  message(FATAL_ERROR "librdkafka 2 is required. Run "
    "'deploy/dependencies.sh build', or install librdkafka-dev.")
endif()

function(sink_library name folder)
  file(GLOB sources CONFIGURE_DEPENDS ${folder}/*.c)
  list(FILTER sources EXCLUDE REGEX "/destination\\.c$")
  add_library(${name} STATIC ${sources})
  target_link_libraries(${name} PUBLIC flags ${ARGN})
  set_target_properties(${name} PROPERTIES POSITION_INDEPENDENT_CODE ON
    C_VISIBILITY_PRESET hidden)
endfunction()

# Tests link the library sink_TYPE, which has everything but destination.c.
function(sink_destination type)
  sink_library(sink_${type} ${type} sink_common ${ARGN})
  add_library(sink_${type}_plugin MODULE ${type}/destination.c)
  target_link_libraries(sink_${type}_plugin PRIVATE sink_${type})
  # A client library's threads may outlive the sink.
  target_link_options(sink_${type}_plugin PRIVATE
    -Wl,--exclude-libs,ALL,--as-needed,-z,nodelete)
  if(NOT SANITIZE AND NOT FUZZ) # their runtime comes from the program
    target_link_options(sink_${type}_plugin PRIVATE -Wl,--no-undefined)
  endif()
  set_target_properties(sink_${type}_plugin PROPERTIES PREFIX ""
    OUTPUT_NAME sink_${type} C_VISIBILITY_PRESET hidden
    LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib/avocet)
  install(TARGETS sink_${type}_plugin LIBRARY DESTINATION lib/avocet)
endfunction()

sink_library(sink_common common PkgConfig::JANSSON OpenSSL::Crypto)
target_sources(sink_common PRIVATE ../kit/error_line.c ../kit/template.c)
# Programs and shared objects each have their own build of base, which the linker must read last.
target_link_libraries(sink_common INTERFACE
  $<LINK_ONLY:$<IF:$<STREQUAL:$<TARGET_PROPERTY:TYPE>,MODULE_LIBRARY>,base_shared,base>>)
sink_destination(http PkgConfig::CURL)
target_sources(sink_http PRIVATE ../kit/endpoint.c ../kit/sockets.c)
sink_destination(otlp sink_http)
sink_destination(postgresql libpq_shared)
sink_destination(kafka PkgConfig::RDKAFKA)
