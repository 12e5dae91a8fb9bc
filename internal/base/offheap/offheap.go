// Package offheap allocates large buffers outside the Go heap.
package offheap

import "golang.org/x/sys/unix"

// Allocate returns zeroed memory outside the Go heap, and a function that frees it. The garbage collector lets the heap
// grow in proportion to the memory in use, so a large buffer on the heap would cost several times its size.
func Allocate(size int) (memory []byte, free func(), err error) {
	memory, err = unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	return memory, func() { _ = unix.Munmap(memory) }, err
}
