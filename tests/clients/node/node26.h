// The package zookeeper 7.3.0 uses V8's DEFAULT, which Node.js 26 no longer has. This header is included before its source.
#include <nan.h>
using Nan::DEFAULT;
