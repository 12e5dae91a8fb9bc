package main

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// disk measures how long syncs take on the node's disk, using a test file of its own. Virtual machine disks sometimes
// stall for hundreds of milliseconds, during which the node cannot acknowledge anything, whether or not it is under
// attack.
type disk struct {
	file    *os.File
	stop    chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex
	slowest time.Duration
}

// syncInterval is the time between two syncs. It is long enough not to disturb the node.
const syncInterval = 20 * time.Millisecond

// machinePause is the gap between two syncs that counts as a slow one. A host can stop a whole virtual machine that long.
const machinePause = 100 * time.Millisecond

func watchDisk() (*disk, error) {
	file, err := os.CreateTemp("", "abuse-disk-*")
	if err != nil {
		return nil, err
	}
	d := &disk{file: file, stop: make(chan struct{})}
	d.running.Go(d.run)
	return d, nil
}

func (d *disk) run() {
	ticker := time.NewTicker(syncInterval)
	defer ticker.Stop()
	block := make([]byte, 4096)
	for ended := time.Now(); ; ended = time.Now() {
		queued := timeQueued()
		select {
		case <-d.stop:
			return
		case <-ticker.C:
		}
		began := time.Now()
		if began.Sub(ended) >= machinePause {
			began = ended
		}
		if _, err := d.file.WriteAt(block, 0); err != nil {
			continue
		}
		_ = d.file.Sync()
		took := time.Since(began) - (timeQueued() - queued)
		d.mu.Lock()
		d.slowest = max(d.slowest, took)
		d.mu.Unlock()
	}
}

// timeQueued returns how long this process's threads have waited for a core. An attack that keeps the cores busy causes
// such waits, so they earn no retry. Where the kernel does not count them, all time counts as waiting.
func timeQueued() (total time.Duration) {
	threads, _ := filepath.Glob("/proc/self/task/*/schedstat") // the pattern is valid
	if len(threads) == 0 {
		return time.Duration(time.Now().UnixNano())
	}
	for _, thread := range threads {
		var running, queued time.Duration
		text, _ := os.ReadFile(thread) // the thread may have ended
		_, _ = fmt.Sscan(string(text), &running, &queued)
		total += queued
	}
	return total
}

// slowestSync returns the duration of the slowest sync since the last call.
func (d *disk) slowestSync() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	slowest := d.slowest
	d.slowest = 0
	return slowest
}

func (d *disk) close() {
	close(d.stop)
	d.running.Wait()
	_ = d.file.Close()
	_ = os.Remove(d.file.Name())
}
