//go:build !linux

package main

import "log"

func main() { log.Fatal("emulated volumes need loop devices and FUSE, which exist only on Linux") }
