# Installs repotxn.pc and a module for each optional part. The C++ libraries are static, so their
# dependencies are listed as public.

function(repotxn_install_pc name component)
  cmake_parse_arguments(PC "" "DESCRIPTION" "REQUIRES;CFLAGS;LIBS" ${ARGN})
  foreach(field REQUIRES CFLAGS LIBS)
    list(JOIN PC_${field} " " PC_${field})
  endforeach()
  # Relative paths keep the file valid with `cmake --install --prefix`.
  file(RELATIVE_PATH PC_INCLUDEDIR ${CMAKE_INSTALL_FULL_LIBDIR} ${CMAKE_INSTALL_FULL_INCLUDEDIR})
  configure_file(cmake/repotxn.pc.in ${name}.pc @ONLY)
  install(FILES ${PROJECT_BINARY_DIR}/${name}.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig
    COMPONENT ${component})
endfunction()

list(TRANSFORM repotxn_installed PREPEND -lrepotxn_ OUTPUT_VARIABLE repotxn_pc_libs)
set(repotxn_pc_cflags -std=c++23 -pthread)
if(REPOTXN_TESTING)
  list(APPEND repotxn_pc_cflags -DREPOTXN_TESTING=1)
endif()
if(REPOTXN_SANITIZE)
  list(APPEND repotxn_pc_cflags -fsanitize=${REPOTXN_SANITIZE})
  list(APPEND repotxn_pc_libs -fsanitize=${REPOTXN_SANITIZE})
endif()

repotxn_install_pc(repotxn development
  DESCRIPTION "ACID transactions over bare Git repositories"
  REQUIRES absl_statusor absl_str_format absl_synchronization absl_flat_hash_map absl_random_random
    rocksdb spdlog libxxhash libcrypto protobuf zlib libdeflate libgit2
  CFLAGS ${repotxn_pc_cflags}
  LIBS ${repotxn_pc_libs} -lrepotxn_wal_proto -lboost_filesystem -pthread)

repotxn_install_pc(repotxn-c c DESCRIPTION "The C interface of repotxn" LIBS -lrepotxn)

if(REPOTXN_CLUSTER)
  repotxn_install_pc(repotxn-cluster development
    DESCRIPTION "Replication for repotxn"
    REQUIRES repotxn grpc++
    LIBS -lrepotxn_cluster -lrepotxn_cluster_grpc)
endif()

if(REPOTXN_S3)
  repotxn_install_pc(repotxn-s3 development
    DESCRIPTION "S3 buckets for repotxn"
    REQUIRES repotxn libcurl pugixml
    LIBS -lrepotxn_s3)
endif()
