# Installs the manual, with the files that it links to. The installed layout differs from the
# repository's, so the links are rewritten. The tests and the contributors' guide are useless without
# the source: a link to them becomes text that names the path.
#
# Variables: root (the repository), scratch, docdir.
cmake_policy(VERSION 3.25)
set(stage "${scratch}/manual")

# Sets `place` to where a file of the repository is installed, or to "" if it is not.
function(find_place path)
  set(place "" PARENT_SCOPE)
  # The container's build has only a part of the repository.
  if(EXISTS "${root}/${path}" AND NOT IS_DIRECTORY "${root}/${path}"
     AND NOT path MATCHES "^(tests/|CONTRIBUTING\\.md$|README\\.md$)")
    string(REGEX MATCH "^(docs/|deploy/)?(.*)" whole "${path}")
    set(place "${CMAKE_MATCH_2}" PARENT_SCOPE)
  endif()
endfunction()

function(stage_page path destination)
  cmake_path(GET path PARENT_PATH folder)
  cmake_path(GET destination PARENT_PATH destination_folder)
  file(READ "${root}/${path}" rest)
  set(text "")
  while(rest MATCHES "\\]\\(([^):#]+)(#[^)]*)?\\)")
    set(link "${CMAKE_MATCH_0}")
    set(anchor "${CMAKE_MATCH_2}")
    cmake_path(APPEND folder "${CMAKE_MATCH_1}" OUTPUT_VARIABLE target)
    cmake_path(NORMAL_PATH target)
    string(FIND "${rest}" "${link}" start)
    string(LENGTH "${link}" length)
    math(EXPR end "${start} + ${length}")
    string(SUBSTRING "${rest}" 0 ${start} before)
    string(SUBSTRING "${rest}" ${end} -1 rest)
    find_place("${target}")
    if(place)
      set_property(GLOBAL APPEND PROPERTY pending "${target}")
      file(RELATIVE_PATH relative "/${destination_folder}" "/${place}")
      string(APPEND text "${before}](${relative}${anchor})")
    else()
      string(REGEX REPLACE "\\[([^[]*)$" "\\1" before "${before}")
      string(APPEND text "${before} (`${target}` in the source)")
    endif()
  endwhile()
  file(WRITE "${stage}/${destination}" "${text}${rest}")
endfunction()

function(stage_file path)
  find_place("${path}")
  if(EXISTS "${stage}/${place}")
    return()
  elseif(path MATCHES "\\.md$")
    stage_page("${path}" "${place}")
  else()
    cmake_path(GET place PARENT_PATH folder)
    file(COPY "${root}/${path}" DESTINATION "${stage}/${folder}")
  endif()
endfunction()

file(REMOVE_RECURSE "${stage}")
file(GLOB_RECURSE paths RELATIVE "${root}" "${root}/docs/*" "${root}/deploy/monitoring/*")
list(APPEND paths CHANGELOG.md)
while(paths)
  set_property(GLOBAL PROPERTY pending "")
  foreach(path IN LISTS paths)
    stage_file("${path}")
  endforeach()
  get_property(paths GLOBAL PROPERTY pending)
endwhile()

# Alert rules that were copied from version 0.3.0 link to this path.
stage_page(docs/operations/troubleshooting.md troubleshooting.md)
# An error message and examples of the versions up to 0.5.0 name these pages in guides.
foreach(page writing-plugins.md writing-clients.md)
  stage_page(docs/contributing/${page} guides/${page})
endforeach()

cmake_path(APPEND CMAKE_INSTALL_PREFIX "${docdir}" OUTPUT_VARIABLE destination)
file(INSTALL "${stage}/" DESTINATION "${destination}")
