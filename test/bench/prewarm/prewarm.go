// Package prewarm prepares the page cache for a benchmark. On virtual machines, the first write to memory that the host
// has reclaimed is about ten times slower than later writes. Without this package, the first system measured would look
// slower than the rest.
package prewarm

import "os"

// File writes and deletes a file of the given size. It ignores errors, such as a full disk.
func File(name string, bytes float64) {
	f, err := os.Create(name)
	if err != nil {
		return
	}
	block := make([]byte, 1<<20)
	for written := 0.0; written < bytes; written += float64(len(block)) {
		if _, err := f.Write(block); err != nil {
			break
		}
	}
	_ = f.Close()
	_ = os.Remove(name)
}
