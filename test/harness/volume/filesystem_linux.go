package volume

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
)

// FileSystem is a type of file system, with the name that mount has for it.
type FileSystem string

const (
	Ext4  FileSystem = "ext4"
	XFS   FileSystem = "xfs"   // needs xfsprogs, and at least 300 MiB
	Btrfs FileSystem = "btrfs" // needs btrfs-progs, and at least 128 MiB
)

var mountOptions = map[FileSystem]string{Ext4: "errors=continue"}

// format creates an empty file system, and leaves nothing for the kernel to initialize later.
func (system FileSystem) format(file *os.File, size int64) error {
	if err := file.Truncate(size); err != nil {
		return err
	}
	program := "mkfs." + string(system)
	command := exec.Command(program, append(system.formatArguments(size), "/proc/self/fd/3")...)
	command.ExtraFiles = []*os.File{file}
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %.300s", program, err, bytes.TrimSpace(output))
	}
	return nil
}

func (system FileSystem) formatArguments(size int64) []string {
	sector := strconv.Itoa(SectorSize)
	switch system {
	case XFS:
		return []string{"-q", "-K", "-s", "size=" + sector}
	case Btrfs:
		return []string{"-q", "-K", "-s", sector}
	}
	const bytesPerInode, maxInodes = 16 << 10, 327_680 // the tables for more would only take up memory
	inodes := strconv.FormatInt(min(size/bytesPerInode, maxInodes), 10)
	return []string{"-q", "-F", "-b", sector, "-m", "0", "-N", inodes, "-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0"}
}
