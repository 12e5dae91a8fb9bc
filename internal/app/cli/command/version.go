package command

import (
	"runtime/debug"
	"strings"
)

// LinkedVersion is the version that the linker has recorded, or "".
var LinkedVersion string

// SoftwareVersion returns the version of gregor.
func SoftwareVersion() string {
	if LinkedVersion != "" {
		return LinkedVersion
	}
	info, _ := debug.ReadBuildInfo()
	return ModuleVersion(info)
}

// ModuleVersion returns the version that "go install" has recorded. Kafka allows no "+" in a client's version.
func ModuleVersion(info *debug.BuildInfo) string {
	if info == nil || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return "unknown"
	}
	return strings.ReplaceAll(info.Main.Version, "+", "-")
}

// Commit returns the commit that the Go toolchain recorded in the binary.
func Commit() string {
	info, ok := debug.ReadBuildInfo()
	revision, changed := "", ""
	if ok {
		for _, s := range info.Settings {
			switch {
			case s.Key == "vcs.revision":
				revision = s.Value
			case s.Key == "vcs.modified" && s.Value == "true":
				changed = "-dirty"
			}
		}
	}
	if revision == "" {
		return "unknown"
	}
	return revision + changed
}
