# Avocet needs GCC 16 or Clang 22. Unless the user names a compiler, this takes the first that is
# new enough. Include it before project().
function(check_compiler result program)
  execute_process(COMMAND ${program} -dM -E -x c /dev/null OUTPUT_VARIABLE macros)
  if(NOT (macros MATCHES "__clang_major__ ([0-9]+)" AND CMAKE_MATCH_1 GREATER_EQUAL 22)
     AND NOT (macros MATCHES "__GNUC__ ([0-9]+)" AND CMAKE_MATCH_1 GREATER_EQUAL 16))
    set(${result} FALSE PARENT_SCOPE)
  endif()
endfunction()

if(NOT DEFINED ENV{CC} AND NOT DEFINED CMAKE_C_COMPILER)
  find_program(new_compiler NAMES cc gcc-16 clang-22 VALIDATOR check_compiler NO_CACHE)
  if(new_compiler)
    set(CMAKE_C_COMPILER ${new_compiler})
  endif()
endif()
