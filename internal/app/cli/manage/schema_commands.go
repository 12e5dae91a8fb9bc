package manage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// subjectSchema is a version of a subject as the commands show it.
type subjectSchema struct {
	Subject    string               `json:"subject"`
	Version    int                  `json:"version"`
	ID         int                  `json:"id"`
	Type       string               `json:"type"`
	References []sr.SchemaReference `json:"references"`
	Schema     string               `json:"schema"`
}

func newSubjectSchema(s sr.SubjectSchema) subjectSchema {
	return subjectSchema{s.Subject, s.Version, s.ID, s.Type.String(), append([]sr.SchemaReference{}, s.References...), s.Schema.Schema}
}

func schemaList(r *command.RegistryFlags) *cobra.Command {
	return withRegistry(r, &cobra.Command{
		Use:     "list [TEXT]",
		Aliases: []string{"ls"},
		Short:   "List subjects, or those whose names contain TEXT, with their latest versions",
		Long:    `JSON fields of each item: subject, version, id, type, references, schema.`,
		Example: `  gregor schema list
  gregor schema list orders -o json`,
		Args: command.AtMost(1),
	}, func(s *registrySession, args []string) error {
		all, err := s.latest()
		if err != nil {
			return err
		}
		list := []subjectSchema{}
		for _, one := range all {
			if len(args) == 0 || strings.Contains(one.Subject, args[0]) {
				list = append(list, newSubjectSchema(one))
			}
		}
		if len(list) == 0 && s.flags.Output != "json" {
			s.notice("no subjects that you may see")
			return nil
		}
		return command.PrintResult(s.cmd, s.flags.Output, list, func(w *strings.Builder) error {
			t := command.NewTable("SUBJECT", "VERSION", "ID", "TYPE")
			for _, one := range list {
				t.Add(one.Subject, one.Version, one.ID, one.Type)
			}
			return t.Write(w)
		})
	})
}

// schemaPage is the maximum number of schemas that a registry returns per request.
const schemaPage = 1000

// latest returns the latest version of each subject.
func (s *registrySession) latest() (all []sr.SubjectSchema, err error) {
	for {
		page, err := s.client.AllSchemas(sr.WithParams(s.ctx, sr.LatestOnly, sr.Offset(len(all)), sr.Limit(schemaPage)))
		// Old registries do not paginate, and return the first page again.
		if err != nil || len(all) > 0 && len(page) > 0 && page[0].Subject == all[0].Subject {
			return all, err
		}
		if all = append(all, page...); len(page) < schemaPage {
			return all, nil
		}
	}
}

func schemaShow(r *command.RegistryFlags) *cobra.Command {
	version := 0
	c := withRegistry(r, &cobra.Command{
		Use:   "show SUBJECT",
		Short: "Print the schema of a subject",
		Long:  `JSON fields: subject, version, id, type, references, schema.`,
		Example: `  gregor schema show orders-value
  gregor schema show orders-value --version 2 > order.avsc`,
		Args:              command.Exactly(1, "subject"),
		ValidArgsFunction: r.CompleteSubjects,
	}, func(s *registrySession, args []string) error {
		if s.cmd.Flags().Changed("version") && version < 1 {
			return command.WrongUsage("--version must be at least 1 (got %d)", version)
		}
		found, err := s.client.SchemaByVersion(s.ctx, args[0], versionOrLatest(version))
		if err != nil {
			return err
		}
		one := newSubjectSchema(found)
		return command.PrintResult(s.cmd, s.flags.Output, one, func(w *strings.Builder) error {
			var pretty bytes.Buffer
			if found.Type == sr.TypeProtobuf || json.Indent(&pretty, []byte(one.Schema), "", "  ") != nil {
				pretty.Reset()
				pretty.WriteString(strings.TrimSuffix(one.Schema, "\n"))
			}
			fmt.Fprintln(w, pretty.String())
			return nil
		})
	})
	c.Flags().IntVar(&version, "version", 0, "version `NUMBER` (default: the latest)")
	return c
}

func versionOrLatest(version int) int {
	if version == 0 {
		return -1
	}
	return version
}

func schemaRegister(r *command.RegistryFlags) *cobra.Command {
	f := &command.SchemaFile{}
	c := withRegistry(r, &cobra.Command{
		Use:   "register SUBJECT FILE",
		Short: "Add a schema to a subject",
		Long: `If the schema is already registered under the subject, nothing changes. Use - as FILE to read standard
input.

JSON fields: subject, version, id, type, references, schema.`,
		Example: `  gregor schema register orders-value order.avsc
  gregor schema register price price.proto --reference money.proto=money:1`,
		Args:              command.Exactly(2, "subject or file"),
		ValidArgsFunction: r.CompleteSubjectAndFile,
	}, func(s *registrySession, args []string) error {
		sent, err := f.Read(s.cmd, args[1])
		if err != nil {
			return err
		}
		_, err = s.client.LookupSchema(s.ctx, args[0], sent) // the registration repeats any error that matters
		done := "registered the schema as"
		if err == nil {
			done = "the schema is already"
		}
		if _, err := s.client.RegisterSchema(s.ctx, args[0], sent, -1, -1); err != nil {
			return err
		}
		created, err := s.client.LookupSchema(s.ctx, args[0], sent)
		if err != nil {
			return err
		}
		return command.PrintResult(s.cmd, s.flags.Output, newSubjectSchema(created), func(w *strings.Builder) error {
			fmt.Fprintf(w, "%s %s version %d, id %d\n", done, args[0], created.Version, created.ID)
			return nil
		})
	})
	f.Flags(c)
	return c
}

// problem matches a registry message that describes an incompatibility. The other messages only repeat the old schema,
// so the text output omits them.
var problem = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)^\{errorType:.*?, description:'(.*)', additionalInfo:`)
})

// compatibility is the result of "schema check".
type compatibility struct {
	Compatible bool     `json:"compatible"`
	Problems   []string `json:"problems"`
}

func schemaCheck(r *command.RegistryFlags) *cobra.Command {
	f := &command.SchemaFile{}
	c := withRegistry(r, &cobra.Command{
		Use:   "check SUBJECT FILE",
		Short: "Check whether a schema is compatible with a subject, without adding it",
		Long: `The check uses the subject's compatibility level. The exit status is 1 if the schema is incompatible. Use
- as FILE to read standard input.

JSON fields: compatible, problems.`,
		Example:           `  gregor schema check orders-value order.avsc`,
		Args:              command.Exactly(2, "subject or file"),
		ValidArgsFunction: r.CompleteSubjectAndFile,
	}, func(s *registrySession, args []string) error {
		sent, err := f.Read(s.cmd, args[1])
		if err != nil {
			return err
		}
		const covered = -2 // check against all versions that the subject's compatibility level covers
		result, err := s.client.CheckCompatibility(sr.WithParams(s.ctx, sr.Verbose), args[0], covered, sent)
		if err != nil {
			return err
		}
		err = command.PrintResult(s.cmd, s.flags.Output, compatibility{result.Is, append([]string{}, result.Messages...)}, func(w *strings.Builder) error {
			if result.Is {
				fmt.Fprintf(w, "the schema is compatible with %s\n", args[0])
			}
			for _, message := range result.Messages {
				if m := problem().FindStringSubmatch(message); m != nil {
					fmt.Fprintln(w, m[1])
				}
			}
			return nil
		})
		if err == nil && !result.Is {
			return fmt.Errorf("the schema is not compatible with %s", args[0])
		}
		return err
	})
	f.Flags(c)
	return c
}

func schemaDelete(r *command.RegistryFlags) *cobra.Command {
	var g guard
	version, permanent := 0, false
	c := withRegistry(r, &cobra.Command{
		Use:     "delete SUBJECT",
		Aliases: []string{"rm"},
		Short:   "Delete a subject or one of its versions",
		Long: `Applications can still read records that use a deleted schema. With --permanent, the versions are removed
for good and those records can no longer be decoded. If the state of a stream application has the schema, the command
needs --yes or a confirmation.

JSON: the numbers of the deleted versions.`,
		Example: `  gregor schema delete orders-value --version 2
  gregor schema delete orders-value --permanent`,
		Args:              command.Exactly(1, "subject"),
		ValidArgsFunction: r.CompleteSubjects,
	}, func(s *registrySession, args []string) error {
		if s.cmd.Flags().Changed("version") && version < 1 {
			return command.WrongUsage("--version must be at least 1 (got %d)", version)
		}
		remove := func(how sr.DeleteHow) ([]int, error) {
			if version > 0 {
				return []int{version}, s.client.DeleteSchema(s.ctx, args[0], version, how)
			}
			return s.client.DeleteSubject(s.ctx, args[0], how)
		}
		gone, err := remove(sr.SoftDelete)
		if permanent && (err == nil || isDeleted(err)) {
			gone, err = remove(sr.HardDelete)
		}
		if err != nil {
			return doneIf(isDeleted(err) || isUnknownSchema(err), command.ExplainRegistry(err))
		}
		return command.PrintResult(s.cmd, s.flags.Output, gone, func(w *strings.Builder) error {
			fmt.Fprintf(w, "deleted %s of %s\n", command.Plural(int64(len(gone)), "version"), args[0])
			return nil
		})
	})
	c.Flags().IntVar(&version, "version", 0, "delete only this version `NUMBER`")
	c.Flags().BoolVar(&permanent, "permanent", false, "delete permanently")
	c.PreRunE = func(cmd *cobra.Command, args []string) error { // before --timeout begins
		if !permanent {
			return nil
		}
		what := "all its versions"
		if version > 0 {
			what = fmt.Sprint("version ", version)
		}
		report := loss.Irreversible("subject "+args[0], what, "--permanent removes schemas for good",
			"records that use a removed schema can no longer be decoded")
		state := stateWithSchema(cmd, &r.Connection, &g, args[0])
		report = append(report, state...)
		if isInUse := len(state) > 0 && len(state[0].NotChecked) == 0; isInUse && !g.yes {
			return g.insist(cmd, report, "")
		}
		err := g.ask(cmd, report)
		if err == nil && len(state) > 0 {
			g.show(cmd, state, loss.Does)
		}
		return err
	}
	return g.yesFlag(c)
}

// stateWithSchema returns the state of a stream application that depends on a subject.
func stateWithSchema(cmd *cobra.Command, c *command.Connection, g *guard, subject string) loss.Report {
	if !loss.MayHoldState(subject) {
		return nil
	}
	client, err := c.Dial(cmd.Context())
	if err != nil {
		return loss.UncheckedState(subject, err)
	}
	defer client.Close()
	return g.surveyor(&command.Session{Cmd: cmd, Flags: c, Admin: admin.New(client, c.Timeout)}).SchemaRemoval(cmd.Context(), subject)
}

// isUnknownSchema reports whether err means that a subject or version does not exist.
func isUnknownSchema(err error) bool {
	var e *sr.ResponseError
	return errors.As(err, &e) && (e.ErrorCode == 40401 || e.ErrorCode == 40402)
}

// isDeleted reports whether err means that a subject or version has already been soft-deleted.
func isDeleted(err error) bool {
	var e *sr.ResponseError
	return errors.As(err, &e) && (e.ErrorCode == 40404 || e.ErrorCode == 40406)
}

func schemaLevel(r *command.RegistryFlags) *cobra.Command {
	var names []string
	for _, l := range schema.Levels {
		names = append(names, strings.ToLower(strings.ReplaceAll(string(l), "_", "-")))
	}
	subject := ""
	c := withRegistry(r, &cobra.Command{
		Use:   "level [LEVEL]",
		Short: "Show or set the schema compatibility level",
		Long: `The levels are:

  none                 any change
  backward             programs with the new schema can read old records
  forward              programs with the old schema can read new records
  full                 both

These levels compare a new schema with the latest version. backward-transitive, forward-transitive and full-transitive
compare it with all versions.

JSON fields: subject, level.`,
		Example: `  gregor schema level
  gregor schema level full --subject orders-value`,
		Args:      command.AtMost(1),
		ValidArgs: names,
	}, func(s *registrySession, args []string) error {
		var result sr.CompatibilityResult
		if len(args) == 0 {
			result = s.client.Compatibility(sr.WithParams(s.ctx, sr.DefaultToGlobal), subject)[0]
		} else {
			if !slices.Contains(names, strings.ToLower(args[0])) {
				return command.WrongUsage("invalid level %q: use %s", args[0], strings.Join(names, ", "))
			}
			var level sr.CompatibilityLevel
			if err := level.UnmarshalText([]byte(strings.ToUpper(strings.ReplaceAll(args[0], "-", "_")))); err != nil {
				return command.UsageError{Err: err}
			}
			result = s.client.SetCompatibility(s.ctx, sr.SetCompatibility{Level: level}, subject)[0]
		}
		if result.Err != nil {
			return result.Err
		}
		type item struct {
			Subject string `json:"subject"`
			Level   string `json:"level"`
		}
		one := item{subject, strings.ToLower(strings.ReplaceAll(result.Level.String(), "_", "-"))}
		return command.PrintResult(s.cmd, s.flags.Output, one, func(w *strings.Builder) error {
			fmt.Fprintln(w, one.Level)
			return nil
		})
	})
	c.Flags().StringVarP(&subject, "subject", "s", "", "`SUBJECT` (default: all subjects without a level of their own)")
	_ = c.RegisterFlagCompletionFunc("subject", r.CompleteSubjects)
	return c
}

// notice prints a message that is not part of the result.
func (s *registrySession) notice(text string) { fmt.Fprintln(s.cmd.ErrOrStderr(), "gregor:", text) }
