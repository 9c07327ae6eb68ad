# Install rules. The component `programs` has repotxnd and repotxn, `c` the C interface and the Go
# package, and `development` the C++ libraries.
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

foreach(program repotxnd repotxn)
  if(REPOTXN_PROGRAMS AND TARGET ${program})
    install(TARGETS ${program} COMPONENT programs)
  endif()
endforeach()

set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME development)
set(repotxn_config_dir ${CMAKE_INSTALL_LIBDIR}/cmake/repotxn)

# repotxn_export(name libraries...) installs repotxn_<library> and lists it in <name>.cmake.
function(repotxn_export name)
  list(TRANSFORM ARGN PREPEND repotxn_)
  install(TARGETS ${ARGN} EXPORT ${name}
    INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/repotxn ${CMAKE_INSTALL_INCLUDEDIR})
  install(EXPORT ${name} NAMESPACE repotxn:: DESTINATION ${repotxn_config_dir})
endfunction()

set(repotxn_installed protocol txn objects refs locks wal storage)
repotxn_export(repotxnTargets ${repotxn_installed} wal_proto)
if(REPOTXN_CLUSTER)
  repotxn_export(repotxnClusterTargets cluster cluster_grpc)
endif()
if(REPOTXN_S3)
  repotxn_export(repotxnS3Targets s3)
endif()
set(repotxn_unbuilt_headers "")
if(NOT REPOTXN_CLUSTER)
  list(APPEND repotxn_unbuilt_headers PATTERN cluster EXCLUDE)
endif()
if(NOT REPOTXN_S3)
  list(APPEND repotxn_unbuilt_headers PATTERN s3.h EXCLUDE)
endif()
install(DIRECTORY include/repotxn TYPE INCLUDE ${repotxn_unbuilt_headers})
install(FILES ${PROJECT_BINARY_DIR}/include/repotxn/version.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/repotxn)

configure_file(cmake/repotxnConfig.cmake.in repotxnConfig.cmake @ONLY)
write_basic_package_version_file(repotxnConfigVersion.cmake COMPATIBILITY SameMajorVersion)
foreach(component development c)
  install(FILES ${PROJECT_BINARY_DIR}/repotxnConfig.cmake ${PROJECT_BINARY_DIR}/repotxnConfigVersion.cmake
    DESTINATION ${repotxn_config_dir} COMPONENT ${component})
endforeach()

install(TARGETS repotxn_c EXPORT repotxnCTargets COMPONENT c INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(EXPORT repotxnCTargets NAMESPACE repotxn:: DESTINATION ${repotxn_config_dir} COMPONENT c)
install(FILES include/repotxn/c.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/repotxn COMPONENT c)
install(DIRECTORY include/repotxn/c DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/repotxn COMPONENT c)
install(DIRECTORY bindings/go DESTINATION ${CMAKE_INSTALL_DATADIR}/repotxn COMPONENT c)

include(${CMAKE_CURRENT_LIST_DIR}/pkg_config.cmake)

# A build with planted bugs, or without cluster or S3 support, is never packaged.
if(PROJECT_IS_TOP_LEVEL AND REPOTXN_PROGRAMS AND REPOTXN_CLUSTER AND REPOTXN_S3 AND NOT REPOTXN_TESTING)
  add_subdirectory(packaging)
elseif(PROJECT_IS_TOP_LEVEL)
  file(REMOVE ${PROJECT_BINARY_DIR}/CPackConfig.cmake)
endif()
