package records

import (
	"io"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// pollMillis is the timeout for each poll. The goroutine that watches the pipe may run for this long after stop has
// returned.
const pollMillis = 250

// watchReader calls closed() when the process reading from the pipe exits, as head does in "gregor consume t | head
// -1". A command that is waiting for records writes nothing, so without watchReader it would not notice that the pipe
// has closed. The returned function stops watching.
func watchReader(out io.Writer, closed func()) (stop func()) {
	file, ok := out.(*os.File)
	if !ok {
		return func() {}
	}
	info, err := file.Stat()
	if err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeSocket) == 0 {
		return func() {}
	}
	connection, err := file.SyscallConn()
	if err != nil {
		return func() {}
	}
	var stopped atomic.Bool
	go func() {
		for gone := false; !gone && !stopped.Load(); {
			err := connection.Control(func(fd uintptr) {
				fds := []unix.PollFd{{Fd: int32(fd)}} // without requested events, poll reports only errors and hang-ups
				n, err := unix.Poll(fds, pollMillis)
				gone = err == nil && n > 0
			})
			if err != nil {
				return
			}
			if gone {
				closed()
			}
		}
	}()
	return func() { stopped.Store(true) }
}
