// Package plugin runs connectors that are standalone programs, written in any language. A worker starts a process for
// each task, and exchanges requests and answers over that process's standard input and output.
// docs/reference/connectors/plugin-protocol.md describes the protocol.
package plugin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/connect"
)

const (
	// prefix is the file name prefix of every plugin.
	prefix = "gregor-connector-"
	// questionTimeout limits how long a plugin may take to describe its connectors, to check a configuration, or to
	// plan tasks.
	questionTimeout = 20 * time.Second
	timeoutOption   = "plugin.timeout.ms"
)

// description describes a connector. In JSON, its options have the same fields as in Kafka Connect's REST API.
type description struct {
	Class    string   `json:"class"`
	Type     string   `json:"type"` // source or sink
	Version  string   `json:"version,omitempty"`
	Supports []string `json:"supports,omitempty"` // optional requests: validate, tasks, commit, flush
	Options  []option `json:"options,omitempty"`
}

type option struct {
	Name        string             `json:"name"`
	Type        connect.OptionType `json:"type,omitempty"`
	Default     string             `json:"default_value,omitempty"`
	Required    bool               `json:"required,omitempty"`
	Importance  string             `json:"importance,omitempty"`
	DisplayName string             `json:"display_name,omitempty"`
	Group       string             `json:"group,omitempty"`
	Doc         string             `json:"documentation,omitempty"`
	Allowed     []string           `json:"allowed,omitempty"`
	File        bool               `json:"file,omitempty"` // the value is the name of a file
}

var optionTypes = []connect.OptionType{"", connect.TextOption, connect.IntOption, connect.LongOption, connect.DoubleOption, connect.BoolOption, connect.ListOption,
	connect.PasswordOption, connect.ClassOption}

// Load returns the given connectors plus those provided by the plugins in dirs. If a plugin cannot be used, Load logs
// the reason.
func Load(ctx context.Context, logger *slog.Logger, dirs []string, connectors []*connect.Plugin) []*connect.Plugin {
	var programs []*program
	processes := make(chan struct{}, maxProcesses)
	for _, dir := range dirs {
		found, err := find(dir)
		if err != nil {
			logger.Warn("cannot use a plugin directory", "directory", dir, "error", err)
		}
		for _, path := range found {
			programs = append(programs, &program{path: path, logger: logger.With("plugin", path), questions: make(chan struct{}, 1), processes: processes})
		}
	}
	loaded := make([][]*connect.Plugin, len(programs))
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i, p := range programs {
		group.Go(func() (err error) {
			if loaded[i], err = p.connectors(ctx); err != nil {
				p.logger.Warn("cannot use a plugin", "error", err)
			}
			return nil
		})
	}
	_ = group.Wait()
	connectors = slices.Clone(connectors)
	for i, own := range loaded {
		for _, c := range own {
			if slices.ContainsFunc(connectors, func(other *connect.Plugin) bool {
				return other.Class == c.Class && (other.Sink == nil) == (c.Sink == nil)
			}) {
				programs[i].logger.Warn("ignoring a connector with a duplicate class", "class", c.Class)
				continue
			}
			connectors = append(connectors, c)
		}
	}
	return connectors
}

// find returns the plugins in a directory. It skips world-writable programs and returns an error that names them.
func find(dir string) (paths []string, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	if err := checkWritable(dir); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var problems []error
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		info, err := os.Stat(path)
		if !strings.HasPrefix(e.Name(), prefix) || err == nil && (info.IsDir() || info.Mode()&0o111 == 0) {
			continue
		}
		if err == nil {
			err = checkWritable(path)
		}
		if err != nil {
			problems = append(problems, err)
			continue
		}
		paths = append(paths, path)
	}
	return paths, errors.Join(problems...)
}

func checkWritable(path string) error {
	info, err := os.Stat(path)
	if err == nil && info.Mode()&0o002 != 0 {
		return fmt.Errorf("%s is world-writable; run chmod o-w %[1]s", path)
	}
	return err
}

// program is an executable that provides connectors.
type program struct {
	path      string
	logger    *slog.Logger
	questions chan struct{} // limits the number of concurrent processes that program.ask starts
	processes chan struct{} // limits the total number of processes; shared by all programs
}

// ask starts a process for a single request.
func (p *program) ask(ctx context.Context, request *message, secrets []string) (*message, error) {
	select {
	case p.questions <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-p.questions }()
	process, err := p.start(p.logger, secrets, questionTimeout)
	if err != nil {
		return nil, err
	}
	defer process.Close()
	answer, _, err := process.call(ctx, request, nil)
	return answer, err
}

// connectors returns the program's connectors.
func (p *program) connectors(ctx context.Context) (all []*connect.Plugin, err error) {
	answer, err := p.ask(ctx, &message{Request: describe}, nil)
	if err != nil {
		return nil, err
	}
	if answer.Protocol != protocol {
		return nil, fmt.Errorf("it uses protocol version %d, but this worker uses version %d", answer.Protocol, protocol)
	}
	for _, d := range answer.Connectors {
		c, err := p.connector(d)
		if err != nil {
			return nil, fmt.Errorf("connector %q: %w", d.Class, err)
		}
		all = append(all, c)
	}
	return all, nil
}

// connector returns the connector that d describes. The connector's functions start the program and delegate their work
// to it.
func (p *program) connector(d description) (*connect.Plugin, error) {
	if d.Class == "" || d.Type != "source" && d.Type != "sink" {
		return nil, fmt.Errorf("a connector needs a class and a type of source or sink (got type %q)", d.Type)
	}
	c := &connector{program: p, class: d.Class, kind: d.Type, supports: d.Supports}
	plugin := &connect.Plugin{Class: d.Class, Version: d.Version}
	for _, o := range d.Options {
		if o.Name == "" {
			return nil, errors.New("an option has no name")
		}
		if !slices.Contains(optionTypes, o.Type) {
			return nil, fmt.Errorf("option %q has unknown type %q", o.Name, o.Type)
		}
		option := connect.Option{Name: o.Name, Type: o.Type, Default: o.Default, Required: o.Required, Importance: o.Importance, DisplayName: o.DisplayName,
			Group: o.Group, Doc: o.Doc, Allowed: o.Allowed}
		if o.File {
			option.File = connect.FileName
		}
		if o.Type == connect.PasswordOption {
			c.passwords = append(c.passwords, o.Name)
		}
		plugin.Options = append(plugin.Options, option)
	}
	plugin.Options = append(plugin.Options, connect.Option{Name: timeoutOption, Type: connect.IntOption, Default: "60000", Importance: "LOW", Check: checkTimeout,
		Doc: "How many milliseconds the plugin may take to answer a request. After that, the task fails."})
	if c.can(validate) {
		plugin.Check, plugin.Others = c.check, namespaces(d)
	}
	if c.can(tasks) {
		plugin.Tasks = c.tasks
	}
	if d.Type == "source" {
		plugin.Source = c.source
	} else {
		plugin.Sink = c.sink
	}
	return plugin, nil
}

func checkTimeout(text string) error {
	if (connect.Config{timeoutOption: text}).Int(timeoutOption) < 1 {
		return errors.New("it must be at least 1")
	}
	return nil
}

// namespaces returns the keys that begin like one of a connector's options, up to the first period. A plugin cannot
// describe options whose names vary, so if it validates its configurations, the worker leaves such keys to it.
func namespaces(d description) []connect.OtherOptions {
	var names []string
	for _, o := range d.Options {
		first, _, nested := strings.Cut(o.Name, ".")
		shared := slices.ContainsFunc(forWorker, func(prefix string) bool { return strings.HasPrefix(prefix+".", first+".") })
		if nested && !shared && !slices.Contains(names, first+".*") {
			names = append(names, first+".*")
		}
	}
	return []connect.OtherOptions{{Treatment: connect.Implemented, Names: names}}
}
