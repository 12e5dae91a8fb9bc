package volume

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// inNamespaceVariable is set in the environment of a process that EnterMountNamespace has started.
const inNamespaceVariable = "GREGOR_VOLUME_MOUNTS"

// EnterMountNamespace restarts the program in a new mount namespace, unless it is already in one. The kernel
// removes all mounts in the namespace when its last process exits, even after a crash.
func EnterMountNamespace() error {
	if os.Getenv(inNamespaceVariable) != "" {
		_ = os.Unsetenv(inNamespaceVariable) // a child that mounts needs a namespace of its own
		return unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, "")
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("create a mount namespace: %w", err)
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return unix.Exec(program, os.Args, append(os.Environ(), inNamespaceVariable+"=1"))
}

// Unmount unmounts a directory. It retries for a while, because the kernel takes a moment to close the files of a
// killed process.
func Unmount(dir string) error {
	var err error
	for range 50 {
		if err = unix.Unmount(dir, 0); !errors.Is(err, unix.EBUSY) {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	if err != nil {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	return nil
}
