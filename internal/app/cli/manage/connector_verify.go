package manage

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/verify"
)

type verifyFlags struct {
	sink                                       string
	repair, noSave, yes, last, cancel, dismiss bool
}

func connectorVerify(f *connectorFlags) *cobra.Command {
	var o verifyFlags
	cmd := f.command(&cobra.Command{
		Use:   "verify CONNECTOR [TABLE…]",
		Short: "Compare a source's tables with their topics and copies",
		Long: `Works for PostgreSQL, MariaDB and MySQL sources, while the tables are being written. Without tables, it compares all. It exits with status 0 only if every key is known to be equal. The connector continues after Ctrl-C.

JSON fields of each item: id, table, sink, repair, state, error, ended, equal, rows, leaves_out, unchecked_sinks, resent, deleted, saved, saved_to, and copies and found (kind, name, missing, extra, different, undecided, expired, notes, keys (kind, key, columns)). Found is the result before a repair.`,
		Example: `  gregor connector verify shop
  gregor connector verify shop public.orders --sink copy --repair`,
		Args: command.AtLeast(1, "connector"),
	}, func(s *connectorSession, args []string) error { return o.run(s, args[0], args[1:]) })
	flags := cmd.Flags()
	flags.StringVar(&o.sink, "sink", "", "also compare the tables of the JDBC sink with this `name`")
	flags.BoolVar(&o.repair, "repair", false, "write wrong rows to the topic again, and delete extra keys")
	flags.BoolVar(&o.noSave, "no-save", false, "repair without saving the replaced rows to a topic")
	flags.BoolVarP(&o.yes, "yes", "y", false, "repair without asking")
	flags.BoolVar(&o.last, "last", false, "show the last results instead")
	flags.BoolVar(&o.cancel, "cancel", false, "end all verifications that wait or run")
	flags.BoolVar(&o.dismiss, "dismiss", false, "remove the warnings about the tables without comparing")
	cmd.MarkFlagsMutuallyExclusive("repair", "last", "cancel", "dismiss")
	_ = cmd.RegisterFlagCompletionFunc("sink", func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return f.completeConnectors(cmd, nil, typed)
	})
	return cmd
}

func (o *verifyFlags) run(s *connectorSession, name string, tables []string) error {
	path := "/" + url.PathEscape(name)
	switch {
	case o.noSave && !o.repair:
		return command.WrongUsage("--no-save needs --repair")
	case o.dismiss:
		return s.dismissMismatches(path, tables)
	case o.cancel && len(tables) > 0:
		return command.WrongUsage("--cancel ends all verifications of a connector: leave out the tables")
	case o.cancel:
		var cancelled []verify.Verification
		if err := s.call(http.MethodDelete, path+"/verifications", nil, &cancelled); err != nil {
			return err
		}
		return command.PrintResult(s.cmd, s.flags.Output, cancelled, func(w *strings.Builder) error {
			fmt.Fprintf(w, "cancelled %s\n", command.Plural(len(cancelled), "verification"))
			return nil
		})
	case o.last:
		results, err := s.lastVerifications(path, tables, o.sink)
		if err != nil {
			return err
		}
		return s.printVerifications(results)
	}
	results, err := s.verify(path, tables, o.sink, o.repair && o.yes, o.noSave)
	if err == nil && o.repair && !o.yes {
		results, err = s.repairIfConfirmed(path, results, o.noSave)
	}
	if err != nil {
		return err
	}
	return s.printVerifications(results)
}

// verify asks for verifications, and returns their results.
func (s *connectorSession) verify(path string, tables []string, sink string, repair, noSave bool) ([]verify.Verification, error) {
	if _, err := s.runningProgress(path); err != nil {
		return nil, err
	}
	var requests []verify.Verification
	body := map[string]any{"tables": tables, "sink": sink, "repair": repair, "no_save": noSave}
	if err := s.call(http.MethodPost, path+"/verifications", body, &requests); err != nil {
		return nil, err
	}
	isOwn := func(v verify.Verification) bool {
		return slices.ContainsFunc(requests, func(r verify.Verification) bool { return strings.HasPrefix(v.ID, r.ID) })
	}
	for reported, most := time.Now(), len(requests); ; time.Sleep(command.ConnectRetry) {
		var own []verify.Verification
		if err := s.call(http.MethodGet, path+"/verifications", nil, &own); err != nil {
			return nil, fmt.Errorf("the verification is queued, but its progress is unknown; look at it with --last: %w", err)
		}
		own = slices.DeleteFunc(own, func(v verify.Verification) bool { return !isOwn(v) })
		if most = max(most, len(own)); len(own) < most {
			return nil, errors.New("a result is gone, because newer verifications have replaced it or the offsets were reset")
		}
		if verify.Finished(own) {
			return withoutListings(own), nil
		}
		if time.Since(reported) < progressInterval {
			continue
		}
		reported = time.Now()
		progress, err := s.runningProgress(path)
		if err != nil {
			return nil, fmt.Errorf("the verification stays queued: %w", err)
		}
		fmt.Fprintln(s.cmd.ErrOrStderr(), command.PrintableLines(progress))
	}
}

// withoutListings removes the requests for all tables that the connector has replaced with one for each.
func withoutListings(all []verify.Verification) []verify.Verification {
	return slices.DeleteFunc(all, func(v verify.Verification) bool { return v.Table == "" && v.State == incremental.Done })
}

// repairIfConfirmed returns the results with those of a repair in place of the unequal ones.
func (s *connectorSession) repairIfConfirmed(path string, results []verify.Verification, noSave bool) ([]verify.Verification, error) {
	differs := func(v verify.Verification) bool { return v.State == incremental.Done && !v.Equal }
	if !slices.ContainsFunc(results, differs) {
		return results, nil
	}
	var summary strings.Builder
	if err := writeVerifications(&summary, results); err != nil {
		return nil, err
	}
	summary.WriteString("\nThe repair writes the missing, different and undecided rows to their topics again, also those whose keys you " +
		"have erased there.\nIt DELETES the extra keys. Every consumer of the topics gets these records.")
	if !noSave {
		summary.WriteString("\nIt first saves what it deletes or overwrites in the copies above to the topics gregor-repairs.TOPIC.")
	}
	if err := confirm(s.cmd, summary.String()); err != nil {
		return nil, err
	}
	for i, v := range results {
		if !differs(v) {
			continue
		}
		repaired, err := s.verify(path, []string{v.Table}, v.Sink, true, noSave)
		if err != nil {
			return nil, err
		}
		results[i] = repaired[0]
	}
	return results, nil
}

// lastVerifications returns the newest verification of each table, with each sink.
func (s *connectorSession) lastVerifications(path string, tables []string, sink string) ([]verify.Verification, error) {
	var all []verify.Verification
	if err := s.call(http.MethodGet, path+"/verifications?latest=true", nil, &all); err != nil {
		return nil, err
	}
	last := slices.DeleteFunc(all, func(v verify.Verification) bool {
		return len(tables) > 0 && !slices.Contains(tables, v.Table) || sink != "" && v.Sink != sink
	})
	for _, table := range tables {
		if !slices.ContainsFunc(last, func(v verify.Verification) bool { return v.Table == table }) {
			return nil, fmt.Errorf("there is no result for %s; run the command without --last", table)
		}
	}
	if len(last) == 0 {
		return nil, errors.New("there is no result; run the command without --last")
	}
	return last, nil
}

func (s *connectorSession) dismissMismatches(path string, tables []string) error {
	if len(tables) == 0 {
		return command.WrongUsage("--dismiss needs the names of tables")
	}
	for _, table := range tables {
		if err := s.call(http.MethodDelete, path+"/mismatches/"+url.PathEscape(table), nil, nil); err != nil {
			return err
		}
	}
	return command.PrintResult(s.cmd, s.flags.Output, map[string]any{"dismissed": tables}, func(w *strings.Builder) error {
		fmt.Fprintf(w, "dismissed the warnings about %s; no table was compared\n", command.Plural(len(tables), "table"))
		return nil
	})
}
