// Package arch tests the architecture: which package belongs to which layer, which packages may import which, and
// which may do I/O. It reads the source tree with the standard library's parser and type checker.
package arch
