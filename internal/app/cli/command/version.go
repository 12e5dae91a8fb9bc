package command

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
)

// Release is the version that this source is, or will become. The Helm chart has it too, and the packages take it from there.
const Release = "0.10.0"

// LinkedVersion is the version that the linker has recorded, or "".
var LinkedVersion string

// SoftwareVersion returns the version of gregor.
func SoftwareVersion() string { return softwareVersion() }

var softwareVersion = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	return NameVersion(cmp.Or(LinkedVersion, ModuleVersion(info)))
})

// NameVersion returns the version of a build, given what "git describe" or the Go toolchain calls it. A build without a tag
// is a prerelease of Release. It keeps its commit, so that nodes with different builds can be told apart.
func NameVersion(described string) string {
	if described == "unknown" {
		return Release + "-dev"
	}
	untagged := regexp.MustCompile(`^(?:v.*\d{14}-)?([0-9a-f]{7,40}(?:-dirty)?)$`)
	if parts := untagged.FindStringSubmatch(described); parts != nil {
		return Release + "-dev." + parts[1]
	}
	return described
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
