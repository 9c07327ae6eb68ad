# Builds against an installed repotxn: cmake -S . -B build -DCMAKE_PREFIX_PATH=PREFIX
cmake_minimum_required(VERSION 3.25)
project(program LANGUAGES CXX)
find_package(repotxn 0.8 REQUIRED COMPONENTS cluster s3)
add_executable(program program.cc)
target_link_libraries(program PRIVATE repotxn::txn repotxn::protocol repotxn::cluster repotxn::s3)
