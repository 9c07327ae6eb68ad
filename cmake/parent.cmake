# Keeps the lower optimization of cold code (repotxn.cmake) from overriding a parent project's choices. The parent may
# make them after it has added this directory, so this runs at the end of its configuration.

# get_property() unsets its variable for an absent property, which would expose a parent's cache entry of the same name.
function(repotxn_follow_parent directory)
  get_directory_property(options DIRECTORY "${directory}" COMPILE_OPTIONS)
  get_directory_property(flags DIRECTORY "${directory}" DEFINITION CMAKE_CXX_FLAGS)
  get_directory_property(release_flags DIRECTORY "${directory}" DEFINITION CMAKE_CXX_FLAGS_RELEASE)
  get_directory_property(targets DIRECTORY "${directory}" BUILDSYSTEM_TARGETS)
  foreach(target ${targets})
    if(TARGET ${target}_cold)
      # The parent knows only the library, and expects what it sets there to apply to all its sources.
      foreach(name COMPILE_FLAGS CXX_STANDARD CXX_EXTENSIONS CXX_VISIBILITY_PRESET VISIBILITY_INLINES_HIDDEN
          POSITION_INDEPENDENT_CODE INTERPROCEDURAL_OPTIMIZATION UNITY_BUILD UNITY_BUILD_BATCH_SIZE JOB_POOL_COMPILE
          CXX_COMPILER_LAUNCHER CXX_CLANG_TIDY COMPILE_WARNING_AS_ERROR INTERPROCEDURAL_OPTIMIZATION_RELEASE
          LINK_LIBRARIES PRECOMPILE_HEADERS)
        get_property(repotxn_value TARGET ${target} PROPERTY ${name})
        set_property(TARGET ${target}_cold PROPERTY ${name} ${repotxn_value})
      endforeach()
      target_include_directories(${target}_cold PRIVATE $<TARGET_PROPERTY:${target},INCLUDE_DIRECTORIES>)
      target_compile_options(${target}_cold PRIVATE
        $<FILTER:$<TARGET_PROPERTY:${target},COMPILE_OPTIONS>,EXCLUDE,^--param=inline-unit-growth=100$>)
      get_property(repotxn_dependencies TARGET ${target} PROPERTY MANUALLY_ADDED_DEPENDENCIES)
      if(repotxn_dependencies)
        add_dependencies(${target}_cold ${repotxn_dependencies})
      endif()
    endif()
    get_property(repotxn_own_flags TARGET ${target} PROPERTY COMPILE_FLAGS)
    if(NOT release_flags STREQUAL "-O3 -DNDEBUG" OR " ${options} ${flags} ${repotxn_own_flags}" MATCHES "[ ;:,]-O")
      set_property(TARGET ${target} PROPERTY REPOTXN_KEEPS_LEVEL ON)
    endif()
  endforeach()
endfunction()

cmake_language(EVAL CODE
  "cmake_language(DEFER DIRECTORY [[${CMAKE_SOURCE_DIR}]] CALL repotxn_follow_parent [[${PROJECT_SOURCE_DIR}]])")
