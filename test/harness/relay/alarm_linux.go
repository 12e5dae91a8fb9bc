package relay

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// alarm is a timerfd. Go's own timers fire up to a millisecond late, which is more than the delay between racks.
// The zero value is ready, and opens its file when it first has to wait.
type alarm struct {
	fd   int
	file *os.File
}

func (a *alarm) sleepUntil(due time.Time) {
	if d := time.Until(due); d > 0 && a.sleep(d) != nil {
		time.Sleep(time.Until(due)) // late is better than early
	}
}

func (a *alarm) sleep(d time.Duration) error {
	if a.file == nil {
		fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
		if err != nil {
			return err
		}
		a.fd, a.file = fd, os.NewFile(uintptr(fd), "timerfd")
	}
	if err := unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return err
	}
	var expirations [8]byte
	_, err := a.file.Read(expirations[:])
	return err
}

func (a *alarm) close() {
	if a.file != nil {
		_ = a.file.Close()
	}
}
