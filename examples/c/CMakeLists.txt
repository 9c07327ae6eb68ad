# A project of its own, for an installed repotxn.
cmake_minimum_required(VERSION 4.4)
project(first_commit LANGUAGES C)
find_package(repotxn REQUIRED COMPONENTS c)
add_executable(first_commit first_commit.c)
target_compile_features(first_commit PRIVATE c_std_23)
target_link_libraries(first_commit PRIVATE repotxn::c)
