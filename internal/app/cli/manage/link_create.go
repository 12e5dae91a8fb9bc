package manage

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func linkCreate(c *command.Connection) *cobra.Command {
	request := &wire.LinkCommand{Action: wire.CreateLink}
	var configs []string
	cmd := linkAction(c, request, &cobra.Command{Use: "create NAME", Short: "Start copying another cluster",
		Long: `Start copying the topics, configs, schemas, groups and ACLs of another cluster, which the link only reads.
Filters are regular expressions that match whole names, separated by commas.`,
		Example: `  gregor link create old --from old:9092 --topics 'orders,shop-.*'
  gregor link create old --from old:9093 --source-config old.properties`}, func(s *command.Session, request wire.LinkCommand) error {
		values, keys, err := parseSettings(configs)
		if err != nil {
			return err
		}
		request.Spec.Configs = map[string]string{}
		for _, key := range keys {
			request.Spec.Configs[key] = *values[key]
		}
		err = defineLink(s, request)
		return doneIf(isTaken(err), err)
	})
	f, spec := cmd.Flags(), &request.Spec
	f.Var((*filters)(&spec.Topics), "topics", "copy only the topics that match `FILTERS`")
	f.Var((*filters)(&spec.ExcludeTopics), "exclude-topics", "leave out the topics that match `FILTERS`")
	f.Var((*filters)(&spec.Groups), "groups", "copy only the groups that match `FILTERS`")
	f.Var((*filters)(&spec.ExcludeGroups), "exclude-groups", "leave out the groups that match `FILTERS`")
	f.StringArrayVarP(&configs, "config", "c", nil, "set `KEY=VALUE` for the copies; can be repeated")
	f.BoolVar(&spec.NoACLs, "no-acls", false, "do not copy ACLs")
	_ = cmd.RegisterFlagCompletionFunc("config", command.CompleteTopicConfigs)
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	return ifNotExists("link", sourceFlags(cmd, request))
}

func linkUpdate(c *command.Connection) *cobra.Command {
	request := &wire.LinkCommand{Action: wire.UpdateLink}
	return sourceFlags(linkAction(c, request, &cobra.Command{Use: "update NAME", Short: "Change the source's address or credentials",
		Example: "  gregor link update old --source-config old.properties"}, defineLink), request)
}

// sourceFlags adds the flags that say how to reach the source. They are checked before the command connects.
func sourceFlags(cmd *cobra.Command, request *wire.LinkCommand) *cobra.Command {
	from := cmd.Flags().String("from", "", "`HOST:PORT` of the source's brokers")
	file := cmd.Flags().String("source-config", "", "a Java client's properties `FILE` for the source")
	spec, run := &request.Spec, cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if cmd.Flags().Changed("source-config") {
			if spec.Settings, err = textfile.Read(*file, sourceSettings); err != nil {
				return command.UsageError{Err: err}
			}
		}
		spec.From = strings.Join(kit.SplitAddresses(cmp.Or(*from, spec.Settings["bootstrap.servers"])), ",")
		if spec.From == "" && request.Action == wire.CreateLink {
			return command.WrongUsage("missing --from HOST:PORT")
		} else if spec.From == "" && spec.Settings == nil {
			return command.WrongUsage("nothing to change: give --from or --source-config")
		}
		return run(cmd, args)
	}
	return cmd
}

func sourceSettings(data []byte) (map[string]string, error) {
	keys, err := config.ParseProperties(data)
	if err != nil {
		return nil, err
	} else if len(keys) == 0 {
		return nil, errors.New("the file has no settings; for a source without TLS and SASL, write security.protocol=PLAINTEXT")
	}
	return kit.InlineFiles(keys)
}

func defineLink(s *command.Session, request wire.LinkCommand) error {
	outcome, err := controlLink(s, request)
	if err != nil {
		return err
	}
	l := diagnose.SumUpLink(*outcome.Link)
	if l.Stopped > 0 {
		s.Notice("%s cannot be copied", command.Plural(l.Stopped, "topic"))
	}
	return s.Print(outcome.Link, func(w *strings.Builder) error {
		_, err := fmt.Fprintf(w, "%sd link %s with %s; see \"gregor link status %[2]s\"\n", request.Action, l.Name, command.Plural(l.Topics, "topic"))
		command.WriteDifferences(w, onSource, slices.DeleteFunc(outcome.Link.Differences, func(d wire.Difference) bool {
			return d.Kind != inventory.Records && d.Kind != inventory.Schemas // the others may yet be copied
		}))
		return err
	})
}

// filters is a flag for regular expressions.
type filters []string

// oneFilter ends at a comma, unless that is in braces or brackets, or escaped.
var oneFilter = regexp.MustCompile(`(?:\\.|\{\d+,\d*\}|\[[^]]*\]|[^,])+`)

func (f *filters) String() string { return strings.Join(*f, ",") }
func (*filters) Type() string     { return "filters" }

func (f *filters) Set(text string) error {
	if strings.Trim(text, ", ") == "" {
		return errors.New("the filter is empty")
	}
	for _, expression := range oneFilter.FindAllString(text, -1) {
		*f = append(*f, strings.TrimSpace(expression))
	}
	return nil
}
