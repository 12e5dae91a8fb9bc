// Package porttest reserves ports for servers that tests start, stop and start again.
//
// A port that the kernel has chosen does not stay free: while its server is down, the kernel can give it to any other
// socket. So the ports here are below the kernel's range, and a lock file keeps other tests from taking the same one.
package porttest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

const firstPort, ports = 20000, 9000

var (
	mu    sync.Mutex
	locks []io.Closer // held until the process ends
)

// Port returns an unused port of the loopback interface. It panics if there is none.
func Port() int {
	mu.Lock()
	defer mu.Unlock()
	dir := filepath.Join(os.TempDir(), fmt.Sprint("gregor-ports-", os.Getuid()))
	err := os.MkdirAll(dir, 0o700)
	for range 1000 {
		port := firstPort + rand.IntN(ports)
		var lock, socket io.Closer
		if lock, err = vfs.OS(false).Lock(filepath.Join(dir, fmt.Sprint(port))); err != nil {
			continue
		}
		locks = append(locks, lock)
		if socket, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			_ = socket.Close()
			return port
		}
	}
	panic(fmt.Sprint("no free port: ", err))
}

// Address is like Port, but returns HOST:PORT.
func Address() string { return fmt.Sprint("127.0.0.1:", Port()) }
