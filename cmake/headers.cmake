# Copies the headers that users of the library see to <build>/include/repotxn. The install rules, a
# parent project and the examples all use that directory.
#
# The copies include each other by relative path, so an application's own storage/clock.h cannot
# replace ours.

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

# Sets `name` to the entries of cmake/<name>.txt.
function(repotxn_read_header_list name)
  set(path ${PROJECT_SOURCE_DIR}/cmake/${name}.txt)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${path})
  file(STRINGS ${path} ${name} REGEX "^[^#]")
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

# Copies one header and sets `includes` to the headers of this project that it includes.
function(repotxn_copy_header header)
  set(directive "#include \"((storage|wal|locks|refs|objects|txn|protocol|cluster)/[^\"]+)\"")
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${header})
  file(READ ${PROJECT_SOURCE_DIR}/${header} text)
  string(REGEX MATCHALL "\n${directive}" includes "${text}")
  list(TRANSFORM includes REPLACE "\n${directive}" "\\1")

  cmake_path(GET header PARENT_PATH directory)
  string(REGEX REPLACE "[^/]+" ".." top ${directory})
  string(REGEX REPLACE "\n${directive}" "\n#include \"${top}/\\1\"" text "${text}")
  repotxn_write_header(${header} "${text}")
  return(PROPAGATE includes)
endfunction()

function(repotxn_stage_headers)
  repotxn_read_header_list(public_headers)
  repotxn_read_header_list(released_headers)
  repotxn_read_header_list(moved_headers)
  if(NOT REPOTXN_CLUSTER)
    list(FILTER public_headers EXCLUDE REGEX "^cluster/")
  endif()

  configure_file(${PROJECT_SOURCE_DIR}/cmake/version.h.in ${repotxn_include_dir}/repotxn/version.h @ONLY)
  set(staged version.h)

  set(pending ${public_headers} ${released_headers} ${moved_headers})
  while(pending)
    list(POP_BACK pending header)
    if(NOT header IN_LIST staged)
      repotxn_copy_header(${header})
      list(APPEND staged ${header})
      list(APPEND pending ${includes})
    endif()
  endwhile()

  foreach(header ${moved_headers})
    string(REGEX REPLACE "/.*/" "/" old_path ${header})
    repotxn_write_header(${old_path} "// Generated forwarding header.\n#include \"../${header}\"\n")
    list(APPEND staged ${old_path})
  endforeach()

  file(GLOB_RECURSE stale RELATIVE ${repotxn_include_dir}/repotxn ${repotxn_include_dir}/repotxn/*.h)
  list(REMOVE_ITEM stale ${staged})
  foreach(header ${stale})
    file(REMOVE ${repotxn_include_dir}/repotxn/${header})
  endforeach()
endfunction()

repotxn_stage_headers()
