package manage

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/term"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/textfile"
)

// interview prompts the user for answers.
type interview struct {
	ctx      context.Context
	out      io.Writer
	in       *bufio.Reader
	terminal *os.File // nil if the answers do not come from a terminal
}

// ask prints a prompt and returns the user's answer. If secret is true, the terminal does not echo the answer.
func (i *interview) ask(prompt string, secret bool) (string, error) {
	read := func() (string, error) { return i.in.ReadString('\n') }
	if secret && i.terminal != nil {
		fd := int(i.terminal.Fd())
		state, err := term.GetState(fd)
		if err != nil {
			return "", err
		}
		defer func() { _ = term.Restore(fd, state); fmt.Fprintln(i.out) }() // also after Ctrl-C
		read = func() (string, error) { text, err := term.ReadPassword(fd); return string(text), err }
	}
	fmt.Fprintf(i.out, "%s: ", prompt)
	var answer string
	done := make(chan error, 1)
	go func() {
		var err error
		answer, err = read()
		done <- err
	}()
	select {
	case <-i.ctx.Done():
		return "", i.ctx.Err()
	case err := <-done:
		if err != nil && answer == "" {
			fmt.Fprintln(i.out)
			return "", errors.New("the input ended before the last question; in a script, give a FILE or KEY=VALUE arguments")
		}
		return strings.TrimSpace(answer), nil
	}
}

// checkedOption is an option of a connector, with the result of the worker's validation.
type checkedOption struct {
	Definition struct {
		Name, Type, Importance, Documentation string
		Required                              bool
		Default                               string `json:"default_value"`
	}
	Value struct {
		Errors      []string
		Recommended []string `json:"recommended_values"`
	}
}

// askForConnector asks for the kind of connector, its name and its important options. It then asks again for each
// option that the worker refuses.
func (s *connectorSession) askForConnector() (map[string]string, error) {
	i := &interview{ctx: s.ctx, out: s.cmd.ErrOrStderr(), in: bufio.NewReader(textfile.NewReader(s.cmd.InOrStdin(), textfile.Strict))}
	if command.IsTerminal(s.cmd.InOrStdin()) {
		i.terminal = s.cmd.InOrStdin().(*os.File)
	}
	class, err := s.askForClass(i)
	if err != nil {
		return nil, err
	}
	config := map[string]string{"connector.class": class}
	for first := true; ; first = false {
		var checked struct{ Configs []checkedOption }
		if _, err := s.request(http.MethodPut, "/connector-plugins/"+url.PathEscape(class)+"/config/validate", config, &checked); err != nil {
			return nil, err
		}
		open := slices.DeleteFunc(checked.Configs, func(o checkedOption) bool {
			important := o.Definition.Required || o.Definition.Importance == "HIGH"
			return o.Definition.Name == "connector.class" || len(o.Value.Errors) == 0 && !(first && important)
		})
		if len(open) == 0 {
			return config, nil
		}
		for _, o := range open {
			if first {
				o.Value.Errors = nil // at this point, the errors only say that the option is missing
			}
			if err := i.askForOption(o, config); err != nil {
				return nil, err
			}
		}
	}
}

func (s *connectorSession) askForClass(i *interview) (string, error) {
	type plugin struct{ Class, Type string }
	var plugins []plugin
	if _, err := s.request(http.MethodGet, "/connector-plugins", nil, &plugins); err != nil {
		return "", err
	}
	short := func(p plugin) string { return p.Class[strings.LastIndexByte(p.Class, '.')+1:] }
	slices.SortFunc(plugins, func(a, b plugin) int { return cmp.Or(cmp.Compare(b.Type, a.Type), cmp.Compare(a.Class, b.Class)) })
	t := command.NewTable("NUMBER", "TYPE", "CONNECTOR")
	for n, p := range plugins {
		t.Add(n+1, p.Type, short(p))
	}
	if err := t.Write(i.out); err != nil {
		return "", err
	}
	for {
		answer, err := i.ask("\nNumber or name of the connector", false)
		if err != nil {
			return "", err
		}
		for n, p := range plugins {
			if answer == strconv.Itoa(n+1) || strings.EqualFold(answer, short(p)) {
				return p.Class, nil
			}
		}
		fmt.Fprintf(i.out, "%q is not in the list.\n", answer)
	}
}

// askForOption sets an option in config, or removes it if the answer is empty.
func (i *interview) askForOption(o checkedOption, config map[string]string) error {
	d := o.Definition
	fmt.Fprintf(i.out, "\n%s\n", strings.Join(append(o.Value.Errors, d.Documentation), "\n"))
	if len(o.Value.Recommended) > 0 {
		fmt.Fprintf(i.out, "Choices: %s\n", strings.Join(o.Value.Recommended, ", "))
	}
	prompt := d.Name
	if d.Default != "" {
		prompt += " [" + d.Default + "]"
	} else if !d.Required {
		prompt += " (optional)"
	}
	answer, err := i.ask(prompt, d.Type == "PASSWORD")
	if config[d.Name] = answer; answer == "" {
		delete(config, d.Name)
	}
	return err
}
