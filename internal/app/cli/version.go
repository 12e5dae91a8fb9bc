package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// version is set by the linker (see the Makefile).
var version string

type versionOutput struct {
	Version  string `json:"version"`
	Commit   string `json:"commit"`
	Go       string `json:"go"`
	Kafka    string `json:"kafka"`
	Platform string `json:"platform"`
}

func versionCommand() *cobra.Command {
	output := "table"
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version of gregor",
		Long:  `JSON fields: version, commit, go, kafka (the compatible release), platform.`,
		Example: `  gregor version
  gregor version -o json`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := versionOutput{softwareVersion(), commit(), runtime.Version(), kafka.Level, runtime.GOOS + "/" + runtime.GOARCH}
			switch output {
			case "json":
				return writeJSON(cmd.OutOrStdout(), v)
			case "table":
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "gregor %s\ncommit    %s\ngo        %s\nkafka     %s\nplatform  %s\n", v.Version, v.Commit, v.Go, v.Kafka, v.Platform)
				return err
			}
			return wrongUsage("invalid output format %q: use table or json", output)
		},
	}
	c.Flags().StringVarP(&output, "output", "o", output, "output `FORMAT`: table or json")
	completeValues(c, "output", "table", "json")
	return c
}

func softwareVersion() string {
	if version != "" {
		return version
	}
	info, _ := debug.ReadBuildInfo()
	return moduleVersion(info)
}

// moduleVersion returns the version that "go install" has recorded. Kafka allows no "+" in a client's version.
func moduleVersion(info *debug.BuildInfo) string {
	if info == nil || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return "unknown"
	}
	return strings.ReplaceAll(info.Main.Version, "+", "-")
}

// commit returns the commit that the Go toolchain recorded in the binary.
func commit() string {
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
