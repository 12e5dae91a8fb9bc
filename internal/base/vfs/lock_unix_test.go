//go:build linux || darwin || freebsd

package vfs

import (
	"path/filepath"
	"testing"
)

func TestAskingForALockDoesNotHinderItsOwner(t *testing.T) {
	name := filepath.Join(t.TempDir(), "lock")
	asked := make(chan struct{})
	go func() {
		defer close(asked)
		for range 2000 {
			Locked(name)
		}
	}()
	for range 200 {
		lock, err := OS(false).Lock(name)
		if err != nil || !Locked(name) {
			t.Fatalf("got %v, and Locked is %v", err, Locked(name))
		}
		_ = lock.Close()
	}
	if <-asked; Locked(name) {
		t.Error("the file is locked after Close")
	}
}
