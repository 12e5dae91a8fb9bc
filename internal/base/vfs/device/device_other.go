//go:build !unix

package device

func ofDescriptor(uintptr) ID { return Unknown }
