cmake_minimum_required(VERSION 4.4)
include(cmake/compiler.cmake)
project(avocet VERSION 0.10.0 LANGUAGES C DESCRIPTION "A clustered MQTT broker")

set(is_new_enough TRUE)
check_compiler(is_new_enough ${CMAKE_C_COMPILER})
if(NOT is_new_enough)
  message(FATAL_ERROR "Avocet needs GCC 16 or Clang 22, but the compiler is ${CMAKE_C_COMPILER_ID} "
    "${CMAKE_C_COMPILER_VERSION}. Run 'deploy/dependencies.sh build', and configure with --fresh.")
endif()
if(NOT CMAKE_SIZEOF_VOID_P EQUAL 8)
  message(FATAL_ERROR "Avocet needs a 64-bit system, such as x86-64 or arm64, because it maps "
    "its whole store into memory. This compiler builds 32-bit programs.")
endif()

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()

set(SANITIZE "" CACHE STRING "Sanitizers, e.g. address,undefined or thread")
option(FUZZ "Build the fuzz targets (clang)" OFF)
option(COVERAGE "Instrument for llvm-cov (clang)" OFF)
set(WERROR OFF CACHE STRING "Warnings are errors: ON, OFF, or TESTED (only with a tested compiler)")
option(PLANTED_BUGS "Bugs that tests/chaos must find (base/planted.h)" OFF)
option(HARDEN "Hardening flags" ON)
option(TESTS "Build the tests" ON)

include(GNUInstallDirs)
include(CTest)
find_package(PkgConfig REQUIRED)
# libraft comes first: where it is wrong, installing the other libraries is of no use.
include(cmake/libraft.cmake)
find_package(Threads REQUIRED)
find_package(OpenSSL 3 REQUIRED)
pkg_check_modules(EVENT REQUIRED IMPORTED_TARGET libevent libevent_pthreads)
pkg_check_modules(EVENT_SSL REQUIRED IMPORTED_TARGET libevent_openssl)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl)
pkg_check_modules(PCRE2 REQUIRED IMPORTED_TARGET libpcre2-8)
find_library(LMDB_LIBRARY lmdb REQUIRED)
find_library(ARGON2_LIBRARY argon2 REQUIRED)
find_library(WSLAY_LIBRARY wslay REQUIRED)

# The daemon's memory, but for sanitizers, which have their own: jemalloc gives
# back what a flood of connections took, and does so on a thread of its own.
if(NOT SANITIZE)
  find_library(JEMALLOC_LIBRARY jemalloc)
  if(NOT JEMALLOC_LIBRARY)
    message(FATAL_ERROR "jemalloc is required. Run "
      "'deploy/dependencies.sh build', or install libjemalloc-dev.")
  endif()
  # Before link-time optimisation, the linker sees no call of malloc() and would drop the library.
  set(allocator -Wl,--push-state,--no-as-needed ${JEMALLOC_LIBRARY} -Wl,--pop-state)
endif()

# ---- one place for flags: programs and their libraries link `options`, what is
# loaded by them `flags`
add_library(flags INTERFACE)
add_library(options INTERFACE)
target_link_libraries(options INTERFACE flags)
target_include_directories(flags INTERFACE ${PROJECT_SOURCE_DIR})
target_compile_definitions(flags INTERFACE _GNU_SOURCE
  AVOCET_VERSION="${PROJECT_VERSION}")
target_compile_options(flags INTERFACE
  -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes
  -Wmissing-prototypes -Wvla -Wswitch-enum -Wno-unused-parameter
  -fno-omit-frame-pointer -fno-common)
target_link_libraries(flags INTERFACE Threads::Threads)
# Other compilers have other warnings, which must not stop a user's build.
if(WERROR STREQUAL "TESTED")
  if(NOT "${CMAKE_C_COMPILER_ID} ${CMAKE_C_COMPILER_VERSION}" MATCHES "^(GNU 16|Clang 22)\\.")
    set(WERROR OFF)
  endif()
endif()
if(WERROR)
  target_compile_options(flags INTERFACE -Werror)
endif()
if(PLANTED_BUGS)
  target_compile_definitions(options INTERFACE PLANTED_BUGS)
endif()
if(FUZZ) # or the fuzzer would not see what its input reaches
  target_compile_options(flags INTERFACE -fsanitize=fuzzer-no-link)
  # "did you mean" would take nearly all of the time
  set_source_files_properties(broker/config/refused.c PROPERTIES
    COMPILE_OPTIONS -fno-sanitize=fuzzer-no-link)
endif()
if(SANITIZE)
  target_compile_options(flags INTERFACE -fsanitize=${SANITIZE}
    -fno-sanitize-recover=all)
  target_link_options(flags INTERFACE -fsanitize=${SANITIZE})
elseif(HARDEN)
  # Ubuntu's compilers predefine another level, and a redefinition is a warning.
  target_compile_options(flags INTERFACE -fstack-protector-strong
    -fstack-clash-protection
    "$<$<NOT:$<CONFIG:Debug>>:-U_FORTIFY_SOURCE;-D_FORTIFY_SOURCE=2>")
  target_link_options(flags INTERFACE -Wl,-z,relro,-z,now,-z,noexecstack)
  target_compile_options(options INTERFACE -fPIE)
  target_link_options(options INTERFACE -pie)
endif()
if(COVERAGE)
  # %c maps the counters into their file, so that a killed process keeps them.
  # %m makes that one file for each program, which all its processes share.
  set(profile -fprofile-instr-generate=${CMAKE_BINARY_DIR}/counters/%c%m.profraw)
  target_compile_options(flags INTERFACE ${profile} -fcoverage-mapping
    -fprofile-update=atomic "SHELL:-mllvm -runtime-counter-relocation")
  target_link_options(flags INTERFACE ${profile})
endif()
# gcc clears and copies structures of a few hundred bytes with "rep" instructions, which take
# longer to start than the C library takes for the whole job.
if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  target_compile_options(flags INTERFACE $<$<CONFIG:Release>:-mstringop-strategy=libcall>)
endif()
# The path of a message crosses many small functions in different files. With the tests, the
# extra time for each of their links would be too long.
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT TESTS
   AND NOT DEFINED CMAKE_INTERPROCEDURAL_OPTIMIZATION)
  include(CheckIPOSupported)
  check_ipo_supported(RESULT CMAKE_INTERPROCEDURAL_OPTIMIZATION)
endif()
# Assertions stay in every build.
string(REPLACE "-DNDEBUG" "" CMAKE_C_FLAGS_RELEASE "${CMAKE_C_FLAGS_RELEASE}")
string(REPLACE "-DNDEBUG" "" CMAKE_C_FLAGS_RELWITHDEBINFO
  "${CMAKE_C_FLAGS_RELWITHDEBINFO}")

# ---- modules: one library each, so that the linker enforces the layering
# A library gets the sources in `dirs` and in their subfolders, except those that
# an earlier library has. So a subfolder with its own library comes first.
file(GLOB assigned_sources CONFIGURE_DEPENDS broker/bridge/*.c) # a shared object
function(room name dirs)
  list(TRANSFORM dirs PREPEND ${PROJECT_SOURCE_DIR}/)
  list(TRANSFORM dirs APPEND /*.c)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${dirs})
  list(REMOVE_ITEM sources ${assigned_sources})
  set(assigned_sources ${assigned_sources} ${sources} PARENT_SCOPE)
  add_library(${name} STATIC ${sources})
  target_link_libraries(${name} PUBLIC options ${ARGN})
endfunction()

room(tls base/tls base OpenSSL::SSL)
room(dial base/dial tls)
room(base base PkgConfig::EVENT OpenSSL::Crypto)
room(storage storage base ${LMDB_LIBRARY})
room(cluster cluster
  storage dial tls base PkgConfig::RAFT PkgConfig::EVENT OpenSSL::Crypto)
room(plugins "plugins/host;plugins/passwd;plugins/acl;plugins/database;plugins/psk;plugins/subscribe"
  base ${ARGON2_LIBRARY} OpenSSL::Crypto ${CMAKE_DL_LIBS})
target_sources(plugins PRIVATE plugins/kit/filter.c plugins/kit/lines.c
  plugins/kit/rights.c)
room(mqtt broker/mqtt base)
room(calendar broker/calendar base)
room(filter broker/filter mqtt base)
room(limits broker/limits mqtt base)
room(state broker/state calendar filter mqtt storage base OpenSSL::Crypto)
room(route broker/route filter mqtt tls base PkgConfig::EVENT)
room(mesh broker/mesh route dial)
room(session broker/session mesh route state limits mqtt base)
room(trace broker/trace session)
room(transport broker/transport limits mqtt tls PkgConfig::EVENT OpenSSL::SSL
  ${WSLAY_LIBRARY})
room(net broker/net transport trace session PkgConfig::EVENT)
room(broker broker
  net session route state cluster storage plugins sink_common mqtt tls base
  PkgConfig::PCRE2 PkgConfig::JANSSON m)

add_subdirectory(plugins)
add_subdirectory(admin)
add_subdirectory(deploy)
if(TESTS AND BUILD_TESTING)
  add_subdirectory(tests)
endif()
