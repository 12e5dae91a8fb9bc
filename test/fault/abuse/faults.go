package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// stopProcess stops the node's process for a while, as a hypervisor does when it migrates a virtual machine.
func stopProcess(_ context.Context, n *node) error {
	n.signal(syscall.SIGSTOP)
	time.Sleep(30 * time.Second)
	n.signal(syscall.SIGCONT)
	return nil
}

// killWhileCreating kills the node while it is creating 1,000 topics, and restarts it.
func killWhileCreating(ctx context.Context, n *node) error {
	t := &target{address: n.Address, http: n.HTTP}
	creating, stop := context.WithCancel(ctx)
	defer stop()
	for i := range 10 {
		go func() {
			for j := range 100 {
				if t.createTopic(creating, fmt.Sprintf("new-%d-%d", i, j), 5) != nil {
					return
				}
			}
		}()
	}
	time.Sleep(300 * time.Millisecond)
	n.kill()
	return n.Start(ctx)
}

// fillDisk fills the node's data disk and keeps it full for a few seconds.
func fillDisk(_ context.Context, n *node) error {
	name := filepath.Join(n.Dir, "filler")
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer os.Remove(name)
	defer f.Close()
	for chunk := make([]byte, 1<<20); ; {
		if _, err := f.Write(chunk); err != nil {
			break // the disk is full
		}
	}
	time.Sleep(5 * time.Second)
	return nil
}
