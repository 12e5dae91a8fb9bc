package manage

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

// registrySession is a running command that uses the schema registry.
type registrySession struct {
	ctx    context.Context
	cmd    *cobra.Command
	flags  *command.RegistryFlags
	client *sr.Client
}

func withRegistry(r *command.RegistryFlags, c *cobra.Command, run func(s *registrySession, args []string) error) *cobra.Command {
	r.OutputFlag(c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.CheckOutput(); err != nil {
			return err
		}
		client, err := r.Client()
		if err != nil {
			return err
		}
		return command.Interruptible(cmd, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, r.Timeout)
			defer cancel()
			return command.ExplainRegistry(run(&registrySession{ctx, cmd, r, client}, args))
		})
	}
	return c
}

// Schema returns the command "gregor schema".
func Schema() *cobra.Command {
	r := &command.RegistryFlags{}
	group := command.Family(&cobra.Command{
		Use:   "schema",
		Short: "List, show, register, check and delete schemas",
		Long: `Schemas belong to subjects. By default, serializers use the subject TOPIC-value for the values of a topic, and TOPIC-key for its keys.

These commands work with any registry that implements the Confluent Schema Registry REST API.`,
		Example: `  gregor schema register orders-value order.avsc
  gregor schema list
  gregor schema show orders-value`,
	}, schemaList(r), schemaShow(r), schemaRegister(r), schemaCheck(r), ifExists("schema", schemaDelete(r)), schemaLevel(r))
	r.Flags(group, group.PersistentFlags())
	r.Flag(group)
	return group
}
