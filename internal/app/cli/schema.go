package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// registryFlags holds the flags that locate the schema registry. Commands use the same credentials for the registry as
// for brokers.
type registryFlags struct {
	connection
	url string
}

// registryVariable is the environment variable that commands read if --registry is not set.
const registryVariable = "GREGOR_REGISTRY"

const registryHelp = "`URL` of the schema registry (default $" + registryVariable + ",\nor " + setup.RegistryAddress + ")"

func (r *registryFlags) flag(c *cobra.Command) {
	f := c.PersistentFlags()
	f.StringVar(&r.url, "registry", "", registryHelp)
	_ = c.RegisterFlagCompletionFunc("registry", cobra.NoFileCompletions)
}

// locate returns the registry's address and login. A user and a password in the URL replace those for the brokers.
func (r *registryFlags) locate() (service, error) {
	to, err := r.service(r.url, registryVariable, setup.RegistryAddress)
	if err != nil {
		return to, err
	}
	if !strings.Contains(to.url, "://") {
		to.url = "http://" + to.url
	}
	if u, err := url.Parse(to.url); err == nil && u.User != nil {
		to.user = u.User.Username()
		to.password, _ = u.User.Password()
		u.User = nil
		to.url = u.String()
	}
	return to, nil
}

// client returns a schema registry client.
func (r *registryFlags) client() (*sr.Client, error) {
	to, err := r.locate()
	if err != nil {
		return nil, err
	}
	options := []sr.ClientOpt{sr.URLs(to.url)}
	if to.tls != nil {
		options = append(options, sr.DialTLSConfig(to.tls))
	}
	if to.user != "" {
		options = append(options, sr.BasicAuth(to.user, to.password))
	}
	return sr.NewClient(options...)
}

// registrySession is a running command that uses the schema registry.
type registrySession struct {
	ctx    context.Context
	cmd    *cobra.Command
	flags  *registryFlags
	client *sr.Client
}

func (r *registryFlags) command(c *cobra.Command, run func(s *registrySession, args []string) error) *cobra.Command {
	r.outputFlag(c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.checkOutput(); err != nil {
			return err
		}
		client, err := r.client()
		if err != nil {
			return err
		}
		return interruptible(cmd, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, r.timeout)
			defer cancel()
			return explainRegistry(run(&registrySession{ctx, cmd, r, client}, args))
		})
	}
	return c
}

// explainRegistry turns an error response from the registry into an error that contains just the response's message. If
// no registry is listening at the address, it suggests what to do.
func explainRegistry(err error) error {
	var response *sr.ResponseError
	var answer struct {
		Message string `json:"message"`
	}
	if !errors.As(err, &response) {
		var failed *url.Error
		if isRefused(err) && errors.As(err, &failed) {
			if at, invalid := url.Parse(failed.URL); invalid == nil {
				return fmt.Errorf("cannot connect to %s://%s: connection refused; start a node with \"gregor start\", or choose another schema registry with --registry URL", at.Scheme, at.Host)
			}
		}
		return err
	}
	if json.Unmarshal(response.Raw, &answer) == nil && answer.Message != "" {
		return errors.New(answer.Message)
	}
	return fmt.Errorf("the schema registry rejected the request: %s", strings.TrimSpace(string(response.Raw)))
}

// schemaByID returns a schema with its references resolved, or nil if the registry does not have that schema.
func schemaByID(ctx context.Context, client *sr.Client, id int) (*schema.Schema, error) {
	text, err := client.SchemaByID(ctx, id)
	var response *sr.ResponseError
	if errors.As(err, &response) && response.StatusCode == http.StatusNotFound {
		return nil, nil
	}
	if err != nil {
		return nil, explainRegistry(err)
	}
	return schema.Load(convert.Stored(text), func(r schema.Reference) (schema.Stored, error) {
		target, err := client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), r.Subject, r.Version)
		return convert.Stored(target.Schema), explainRegistry(err)
	})
}

func schemaCommand() *cobra.Command {
	r := &registryFlags{}
	group := commandFamily(&cobra.Command{
		Use:   "schema",
		Short: "List, show, register, check and delete schemas",
		Long: `Schemas belong to subjects. By default, serializers use the subject TOPIC-value for the values of a topic, and TOPIC-key for its keys.

These commands work with any registry that implements the Confluent Schema Registry REST API.`,
		Example: `  gregor schema register orders-value order.avsc
  gregor schema list
  gregor schema show orders-value`,
	}, schemaList(r), schemaShow(r), schemaRegister(r), schemaCheck(r), schemaDelete(r), schemaLevel(r))
	r.flags(group, group.PersistentFlags())
	r.flag(group)
	return group
}

func (r *registryFlags) completeSubjects(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	client, err := r.client()
	if err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	subjects, _ := client.Subjects(ctx)
	return subjects, cobra.ShellCompDirectiveNoFileComp
}

// completeSubjectAndFile completes a subject and then a file.
func (r *registryFlags) completeSubjectAndFile(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 1 {
		return []string{"avsc", "proto", "json"}, cobra.ShellCompDirectiveFilterFileExt
	}
	return r.completeSubjects(cmd, args, typed)
}
