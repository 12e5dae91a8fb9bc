package config

import (
	"path"
	"slices"
)

// CordonedLogDirs is the broker config that lists the log directories which get no new replicas (KIP-1066).
const CordonedLogDirs = "cordoned.log.dirs"

// AllLogDirs is the value of CordonedLogDirs that cordons all directories.
const AllLogDirs = "*"

// LogDirs holds the names of each of a node's log directories: its entry in log.dirs, that entry's absolute path, and
// the subdirectory "logs", which DescribeLogDirs shows.
type LogDirs [][]string

// NewLogDirs returns the names of the directories at the given absolute paths. entries is the value of log.dirs.
func NewLogDirs(paths, entries []string) LogDirs {
	dirs := make(LogDirs, len(paths))
	for i, p := range paths {
		dirs[i] = []string{path.Clean(p), path.Join(p, "logs")}
		if len(entries) == len(paths) && path.Clean(entries[i]) != dirs[i][0] {
			dirs[i] = append(dirs[i], path.Clean(entries[i]))
		}
	}
	return dirs
}

// Cordoned reports for each directory whether a value of CordonedLogDirs names it.
func (d LogDirs) Cordoned(entries []string) []bool {
	cordoned := make([]bool, len(d))
	for i := range d {
		cordoned[i] = slices.ContainsFunc(entries, d[i:i+1].Has)
	}
	return cordoned
}

// Has reports whether an entry of CordonedLogDirs names any of the directories.
func (d LogDirs) Has(entry string) bool {
	return entry == AllLogDirs ||
		entry != "" && slices.ContainsFunc(d, func(names []string) bool { return slices.Contains(names, path.Clean(entry)) })
}
