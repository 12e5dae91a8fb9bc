package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// version is set by the linker (see the Makefile).
var version string

func init() { command.LinkedVersion = version }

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
		Args: command.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := versionOutput{command.SoftwareVersion(), command.Commit(), runtime.Version(), kafka.Level, runtime.GOOS + "/" + runtime.GOARCH}
			switch output {
			case "json":
				return command.WriteJSON(cmd.OutOrStdout(), v)
			case "table":
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "gregor %s\ncommit    %s\ngo        %s\nkafka     %s\nplatform  %s\n", v.Version, v.Commit, v.Go, v.Kafka, v.Platform)
				return err
			}
			return command.WrongUsage("invalid output format %q: use table or json", output)
		},
	}
	c.Flags().StringVarP(&output, "output", "o", output, "output `FORMAT`: table or json")
	command.CompleteValues(c, "output", "table", "json")
	return c
}
