package child

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime/debug"
	"runtime/metrics"
	"runtime/pprof"
	"strconv"
	"syscall"
	"time"
)

const (
	// linkFD is the descriptor under which a child finds its link.
	linkFD = 3
	// jobKind is the kind of connection that Pool.Run opens.
	jobKind = 'j'
	// jobLabel is the goroutine label that contains a job's number. New goroutines inherit it, and the Go runtime
	// prints it when one of them crashes.
	jobLabel = "job"
	// overLimit begins the last line of a child that has used too much memory.
	overLimit = "memory limit exceeded: "
	// A child prints these lines when its memory passes half of the limit. If it is killed, they tell why.
	memoryHigh, memoryLow = "memory use is high", "memory use is low"
)

// Parent returns the link to the pool that has started this process.
func Parent() (*Link, error) {
	conn, err := connOf(linkFD)
	unix, ok := conn.(*net.UnixConn)
	if err != nil || !ok {
		return nil, errors.New("only a node can start this command")
	}
	// A service manager may signal all of the node's processes. The node stops its jobs first, and then the child.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	volunteer()
	return newLink(unix), nil
}

// Serve calls job on a new goroutine for each call of Pool.Run. It returns when the parent has gone.
func (l *Link) Serve(job func(ctx context.Context, conn net.Conn)) {
	l.serve(func(kind byte, conn *net.UnixConn) {
		if kind == probeKind {
			return
		}
		var number [8]byte
		if _, err := io.ReadFull(conn, number[:]); err == nil {
			labels := pprof.Labels(jobLabel, strconv.FormatUint(binary.BigEndian.Uint64(number[:]), 10))
			pprof.Do(context.Background(), labels, func(ctx context.Context) { job(ctx, conn) })
		}
	})
}

// heapShare is the percentage of the memory limit from which the garbage collector works harder.
const heapShare = 80

// LimitMemory ends this process as soon as it uses more than the given number of bytes.
func LimitMemory(bytes int64) {
	debug.SetMemoryLimit(bytes / 100 * heapShare)
	go func() {
		samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		used := func() int64 {
			metrics.Read(samples)
			return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
		}
		for high := false; ; {
			left := bytes - used()
			if left < bytes/2 != high {
				high = !high
				fmt.Fprintln(os.Stderr, map[bool]string{true: memoryHigh, false: memoryLow}[high])
			}
			if left < 0 && !collected(used, bytes) {
				fmt.Fprintf(os.Stderr, "%sthe process needed more than %d MiB\n", overLimit, bytes>>20)
				os.Exit(1)
			}
			// Look again before a goroutine that fills 4 bytes per nanosecond can have used up half of the rest.
			time.Sleep(min(max(time.Duration(left/8), 10*time.Millisecond), time.Second))
		}
	}()
}

// collected reports whether returning garbage to the system brings the used memory below the limit. It gives up early
// if the memory keeps growing meanwhile.
func collected(used func() int64, limit int64) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		debug.FreeOSMemory()
	}()
	for used() < limit+limit/8 {
		select {
		case <-done:
			return used() <= limit
		case <-time.After(5 * time.Millisecond):
		}
	}
	return false
}
