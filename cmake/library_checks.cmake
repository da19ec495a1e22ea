# Refuses libraft versions that would compile, but not work.
include(CheckCSourceRuns)
include(CMakePushCheckState)

# libraft 0.15, Debian 12's own, commits entries of older terms by counting
# replicas (figure 8 of the Raft paper).
if(NOT RAFT_FOUND OR RAFT_VERSION VERSION_LESS 0.22 OR
   NOT RAFT_VERSION VERSION_LESS 0.23)
  message(FATAL_ERROR
    "libraft 0.22 is required, found '${RAFT_VERSION}'. Older versions can "
    "lose committed entries, and newer ones change memory ownership. Run "
    "'deploy/dependencies.sh build', or install libraft-dev from Debian 13 or "
    "from Debian 12's bookworm-backports.")
endif()

if(NOT CMAKE_CROSSCOMPILING OR CMAKE_CROSSCOMPILING_EMULATOR)
  cmake_push_check_state(RESET)
  set(CMAKE_REQUIRED_LIBRARIES PkgConfig::RAFT)
  file(READ ${CMAKE_CURRENT_LIST_DIR}/raft_ownership.c source)
  check_c_source_runs("${source}" RAFT_BORROWS_ENTRIES)
  cmake_pop_check_state()
  if(NOT RAFT_BORROWS_ENTRIES)
    unset(RAFT_BORROWS_ENTRIES CACHE) # check again after the next install
    message(FATAL_ERROR
      "The libraft in ${RAFT_LIBDIR} reports version ${RAFT_VERSION}, but does "
      "not have that release's memory ownership rules; it is probably a "
      "development version. Install the release 0.22.1.")
  endif()
endif()
