// From C++20 on, libstdc++ instantiates std::string in every object file. The linker keeps the
// first copy and exports it, so the tests' unoptimized one would also serve the product, RocksDB
// and libstdc++ itself. This file is optimized and linked first.
#include <string>

// NOLINTNEXTLINE(bugprone-std-namespace-modification,cert-dcl58-cpp)
template class std::allocator<char>;
template class std::basic_string<char>;
template std::string::basic_string(const char*, const std::allocator<char>&);
