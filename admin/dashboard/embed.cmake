# Makes the dashboard's files part of http/assets/dashboard.c, as they are and
# compressed. Pages are found by their place: each pages/*.js is one.
find_program(GZIP gzip REQUIRED)

function(embed_dashboard)
  set(from ${CMAKE_CURRENT_SOURCE_DIR}/dashboard)
  set(to ${CMAKE_CURRENT_BINARY_DIR}/dashboard)
  file(GLOB_RECURSE files RELATIVE ${from} CONFIGURE_DEPENDS
    ${from}/*.html ${from}/*.js ${from}/*.css ${from}/*.svg)

  set(exports "")
  foreach(file ${files})
    if(file MATCHES "^pages/(.*)\\.js$")
      string(APPEND exports
        "export { default as ${CMAKE_MATCH_1} } from './${file}';\n")
    endif()
  endforeach()
  file(CONFIGURE OUTPUT ${to}/pages.js CONTENT "${exports}")

  set(rows "")
  set(inputs "")
  foreach(file ${files} pages.js)
    set(plain ${from}/${file})
    if(file STREQUAL "pages.js")
      set(plain ${to}/${file})
    endif()
    string(MAKE_C_IDENTIFIER ${file} name)
    add_custom_command(OUTPUT ${to}/${name}.gz DEPENDS ${plain}
      COMMAND ${GZIP} -9 -n -c ${plain} > ${to}/${name}.gz)
    list(APPEND inputs ${plain} ${to}/${name}.gz)
    string(APPEND rows
      "FILE_ROW(${name}, \"/${file}\", \"${plain}\", \"${to}/${name}.gz\")\n")
  endforeach()
  file(CONFIGURE OUTPUT ${to}/dashboard_files.inc CONTENT "${rows}")

  set_source_files_properties(${CMAKE_CURRENT_SOURCE_DIR}/http/assets/dashboard.c
    PROPERTIES OBJECT_DEPENDS "${inputs};${to}/dashboard_files.inc"
    INCLUDE_DIRECTORIES ${to})
endfunction()
