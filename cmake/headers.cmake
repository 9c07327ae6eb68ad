# Copies the headers that users of the library see to <build>/include/repotxn. The install rules, a
# parent project and the examples all use that directory.
#
# The copies include each other by relative path, so an application's own storage/clock.h cannot
# replace ours. A header that has moved in the sources keeps its path here (compat/installed_headers.txt).

set(repotxn_include_dir ${PROJECT_BINARY_DIR}/include)

# Targets with this property include from the source tree instead and see the internal headers.
define_property(TARGET PROPERTY REPOTXN_INTERNAL INITIALIZE_FROM_VARIABLE REPOTXN_INTERNAL)
set(REPOTXN_INTERNAL ON)

# Lets users of `target` write either "txn/store.h" or <repotxn/txn/store.h>.
function(repotxn_include_headers target scope)
  set(internal $<BOOL:$<TARGET_PROPERTY:REPOTXN_INTERNAL>>)
  target_include_directories(${target} ${scope} $<BUILD_INTERFACE:$<${internal}:${PROJECT_SOURCE_DIR}>>)
  target_include_directories(${target} SYSTEM INTERFACE
    $<BUILD_INTERFACE:$<$<NOT:${internal}>:${repotxn_include_dir}/repotxn>>
    $<BUILD_INTERFACE:$<$<NOT:${internal}>:${repotxn_include_dir}>>)
endfunction()

# Sets `name` to the entries of <folder>/<name>.txt.
function(repotxn_read_header_list folder name)
  set(path ${PROJECT_SOURCE_DIR}/${folder}/${name}.txt)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${path})
  file(STRINGS ${path} ${name} REGEX "^[^#]")
  if(NOT REPOTXN_CLUSTER)
    list(FILTER ${name} EXCLUDE REGEX "^cluster/")
  endif()
  if(NOT REPOTXN_S3)
    list(REMOVE_ITEM ${name} storage/s3.h)
  endif()
  return(PROPAGATE ${name})
endfunction()

# Leaves an unchanged header alone, so that its users are not rebuilt.
function(repotxn_write_header header text)
  set(path ${repotxn_include_dir}/repotxn/${header})
  set(previous "")
  if(EXISTS ${path})
    file(READ ${path} previous)
  endif()
  if(NOT previous STREQUAL text)
    file(WRITE ${path} "${text}")
  endif()
endfunction()

# Sets `variable` to the path at which a header is installed: that of its release, or else its own.
macro(repotxn_installed_path variable source)
  set(${variable} ${source})
  if(DEFINED installed_path_${source})
    set(${variable} ${installed_path_${source}})
  endif()
endmacro()

# Copies the header `source` to `path` and sets `includes` to the sources that it includes.
function(repotxn_copy_header source path)
  set(directive "\n#include \"((storage|wal|locks|refs|objects|txn|services|protocol|cluster)/[^\"]+)\"")
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${source})
  file(READ ${PROJECT_SOURCE_DIR}/${source} text)
  string(REGEX MATCHALL "${directive}" includes "${text}")
  list(TRANSFORM includes REPLACE "${directive}" "\\1")

  cmake_path(GET path PARENT_PATH directory)
  string(REGEX REPLACE "[^/]+" ".." top ${directory})
  foreach(included ${includes})
    repotxn_installed_path(target ${included})
    string(REPLACE "\n#include \"${included}\"" "\n#include \"${top}/${target}\"" text "${text}")
  endforeach()
  repotxn_write_header(${path} "${text}")
  return(PROPAGATE includes)
endfunction()

function(repotxn_stage_headers)
  repotxn_read_header_list(cmake public_headers)
  repotxn_read_header_list(compat installed_headers)

  configure_file(${PROJECT_SOURCE_DIR}/cmake/version.h.in ${repotxn_include_dir}/repotxn/version.h @ONLY)
  configure_file(${PROJECT_SOURCE_DIR}/capi/c.h ${repotxn_include_dir}/repotxn/c.h COPYONLY)
  set(staged version.h c.h)

  set(pending ${public_headers})
  foreach(row ${installed_headers})
    string(REPLACE " " ";" row ${row})
    list(GET row 0 path)
    list(GET row -1 source)
    if(DEFINED installed_path_${source})
      repotxn_write_header(${path}
        "// Generated forwarding header.\n#include \"../${installed_path_${source}}\"\n")
      list(APPEND staged ${path})
    else()
      set(installed_path_${source} ${path})
      list(APPEND pending ${source})
    endif()
  endforeach()

  while(pending)
    list(POP_BACK pending source)
    repotxn_installed_path(path ${source})
    if(NOT path IN_LIST staged)
      repotxn_copy_header(${source} ${path})
      list(APPEND staged ${path})
      list(APPEND pending ${includes})
    endif()
  endwhile()

  file(GLOB_RECURSE stale RELATIVE ${repotxn_include_dir}/repotxn ${repotxn_include_dir}/repotxn/*.h)
  list(REMOVE_ITEM stale ${staged})
  foreach(header ${stale})
    file(REMOVE ${repotxn_include_dir}/repotxn/${header})
  endforeach()
endfunction()

repotxn_stage_headers()
