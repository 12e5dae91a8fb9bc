package apply

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// value is a text, or a reference to the environment variable or the file that holds it.
type value struct {
	position
	text, env, path string
	envText         string // the value of the variable
}

// settings are values by key.
type settings map[string]value

func (v value) isReference() bool { return v.env != "" || v.path != "" }

// resolve returns the text.
func (v value) resolve() (text string, err error) {
	switch {
	case !v.isReference():
		return v.text, nil
	case v.env != "":
		text = v.envText
	default:
		text, err = textfile.Read(v.filePath(), textfile.Password)
	}
	if err == nil && text == "" {
		err = fmt.Errorf("%s has no value", v.source())
	} else if err == nil && !utf8.ValidString(text) {
		err = fmt.Errorf("%s is not UTF-8", v.source())
	}
	return text, err
}

// filePath returns the path of a referenced file. It is relative to the file that names it.
func (v value) filePath() string {
	if filepath.IsAbs(v.path) {
		return v.path
	}
	return filepath.Join(filepath.Dir(v.file), v.path)
}

func (v value) source() string {
	if v.env != "" {
		return "the variable " + v.env
	}
	return "the file " + v.path
}

// blame returns the position of the key that an error names, or otherwise the given one.
func (s settings) blame(err error, otherwise position) position {
	if err == nil {
		return otherwise
	}
	longest := ""
	for _, key := range sortedKeys(s) {
		if len(key) > len(longest) && strings.Contains(err.Error(), key) {
			longest, otherwise = key, s[key].position
		}
	}
	return otherwise
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
