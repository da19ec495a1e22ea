# Finds libraft, and refuses versions that would compile, but not work.
include(CheckCSourceRuns)
include(CMakePushCheckState)

# The build of deploy/libraft.sh precedes the system's. An earlier result is not reused, because
# the library may have been installed since.
set(ENV{PKG_CONFIG_PATH} "$ENV{PKG_CONFIG_PATH}:/usr/local/lib/avocet-libraft/lib/pkgconfig")
unset(RAFT_FOUND CACHE)
unset(pkgcfg_lib_RAFT_raft CACHE)
pkg_check_modules(RAFT IMPORTED_TARGET raft)

# libraft 0.15, Debian 12's own, commits entries of older terms by counting
# replicas (figure 8 of the Raft paper). 0.22.0, Ubuntu 24.04's, has another ABI.
if(NOT RAFT_FOUND OR RAFT_VERSION VERSION_LESS 0.22.1 OR
   NOT RAFT_VERSION VERSION_LESS 0.23)
  message(FATAL_ERROR
    "libraft 0.22.1 is required, found '${RAFT_VERSION}'. On Debian or Ubuntu 24.04, run "
    "'deploy/dependencies.sh build', and make sure that no directory in PKG_CONFIG_PATH has "
    "another raft.pc. On any other system, 'deploy/archive.sh' "
    "builds a portable archive that includes all libraries.")
endif()

if(NOT CMAKE_CROSSCOMPILING OR CMAKE_CROSSCOMPILING_EMULATOR)
  cmake_push_check_state(RESET)
  set(CMAKE_REQUIRED_LIBRARIES PkgConfig::RAFT)
  set(CMAKE_REQUIRED_LINK_OPTIONS -Wl,-rpath,${RAFT_LIBDIR}) # also with CMAKE_SKIP_RPATH
  set(CMAKE_REQUIRED_INCLUDES ${PROJECT_SOURCE_DIR})
  check_c_source_runs([[
    #include "cluster/raft/library_check.c"
    int main(void) { return libraft_mismatch() != NULL; }]] RAFT_BORROWS_ENTRIES)
  cmake_pop_check_state()
  if(NOT RAFT_BORROWS_ENTRIES)
    unset(RAFT_BORROWS_ENTRIES CACHE) # check again after the next install
    message(FATAL_ERROR
      "The libraft in ${RAFT_LIBDIR} reports version ${RAFT_VERSION}, but does "
      "not behave like that release; it is probably a development version. "
      "Run 'deploy/libraft.sh install', or 'deploy/archive.sh'.")
  endif()
endif()

# The programs load their own copy from the folder of the plugins, both as built and as installed.
function(bundle_libraft)
  if(CMAKE_SKIP_RPATH) # the portable archive, which bundles all libraries itself
    return()
  endif()
  set(copy ${CMAKE_BINARY_DIR}/lib/avocet/libraft.so.0)
  configure_file(${RAFT_LIBDIR}/libraft.so.0 ${copy} COPYONLY)
  install(FILES ${copy} DESTINATION lib/avocet)
  set_property(TARGET ${ARGN} APPEND PROPERTY INSTALL_RPATH "$ORIGIN/../lib/avocet")
  set_property(TARGET ${ARGN} PROPERTY BUILD_WITH_INSTALL_RPATH ON)
endfunction()
