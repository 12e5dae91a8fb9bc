// Command mount runs a command beside emulated cloud volumes, and removes them when the command ends. The variables
// VOLUME_0, VOLUME_1 and so on name their directories, which only the command and its children can see:
//
//	go run ./test/harness/volume/mount -n 3 -fs xfs bash
//	go run ./test/harness/volume/mount sh -c 'bin/gregor start --data-dir $VOLUME_0/data'
//
// The file $VOLUME_0.device/usage counts the bytes and requests. The volumes' contents are in memory.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/volume"
)

func main() {
	count := flag.Int("n", 1, "mount this `number` of volumes")
	gib := flag.Int64("size", 5, "give each volume this many `GiB`")
	fs := flag.String("fs", string(volume.Ext4), "format each volume with this `file system`: ext4, xfs or btrfs")
	flag.Parse()
	if flag.NArg() == 0 || *count < 1 || *gib < 1 || *gib > 1024 {
		fmt.Fprintln(os.Stderr, "mount: invalid arguments: name a command, and use at least 1 volume of 1 to 1024 GiB")
		os.Exit(2)
	}
	system := volume.FileSystem(*fs)
	if system != volume.Ext4 && system != volume.XFS && system != volume.Btrfs {
		fmt.Fprintf(os.Stderr, "mount: unknown file system %q: use ext4, xfs or btrfs\n", system)
		os.Exit(2)
	}
	err := run(system, *count, *gib<<30, flag.Args())
	if err == nil {
		return
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() > 0 {
		os.Exit(exit.ExitCode())
	}
	fmt.Fprintln(os.Stderr, "mount:", err)
	os.Exit(2)
}

func run(system volume.FileSystem, count int, size int64, line []string) (err error) {
	if err := volume.EnterMountNamespace(); err != nil {
		return fmt.Errorf("%w; emulated volumes need root", err)
	}
	// This process serves the volumes, so it must outlive the command.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	dir, err := os.MkdirTemp("", "gregor-volumes-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	command := exec.Command(line[0], line[1:]...)
	command.Stdin, command.Stdout, command.Stderr, command.Env = os.Stdin, os.Stdout, os.Stderr, os.Environ()
	for i := range count {
		v, failure := newReplaceable(system, filepath.Join(dir, strconv.Itoa(i)), size)
		if failure != nil {
			return failure
		}
		defer func() {
			if failure := v.Close(); failure != nil {
				err = fmt.Errorf("%w; the command's result: %v", failure, err)
			}
		}()
		command.Env = append(command.Env, volume.Variable(i)+"="+v.dir)
	}
	process, err := harness.Start(command, "")
	if err != nil {
		return err
	}
	for {
		select {
		case s := <-signals:
			_ = process.Signal(s)
		case <-process.Exited():
			return process.Err()
		}
	}
}
