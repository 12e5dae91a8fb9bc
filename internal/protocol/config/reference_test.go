package config

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the tables of docs/reference/configuration.md")

const (
	referencePage = "../../../docs/reference/configuration.md"
	updateCommand = "make generate"
	// marker ends the page's introduction, which is not generated.
	marker = "<!-- The rest of this page is generated from keys.tsv: " + updateCommand + " -->\n"
)

func TestKeysAreDocumented(t *testing.T) {
	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	introduction, _, _ := strings.Cut(string(page), marker)
	want := introduction + marker + describeKeys()
	if *update {
		if err := os.WriteFile(referencePage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s is out of date: run %s", referencePage, updateCommand)
	}
	for _, k := range slices.Concat(brokerKeys, topicKeys, groupKeys) {
		if !strings.Contains(want, "\n| "+code(k.Name)+" |") {
			t.Errorf("%s has no row", k.Name)
		}
	}
}

// describeKeys returns the tables of the reference. Each key has a row in one of them.
func describeKeys() string {
	const columns, rule = "| key | default | values | ", " |\n|--|--|--|--|--|\n"
	var page, ignored, harmlessly, refused strings.Builder
	for _, kind := range []struct {
		name, column string
		keys         []*Key
		cell         func(*Key) string
	}{
		{"Topic", "broker key", topicKeys, func(k *Key) string {
			if len(k.Synonyms) == 0 {
				return ""
			}
			return code(k.Synonyms[0].Name)
		}},
		{"Group", "broker key", groupKeys, func(k *Key) string {
			if BrokerKey("group."+k.Name) == nil {
				return ""
			}
			return code("group." + k.Name)
		}},
		{"Broker", "dynamic", brokerKeys, func(k *Key) string {
			if k.Scope == AtStart || k.Consequence != "" {
				return "no"
			}
			return "yes"
		}},
	} {
		page.WriteString("\n## " + kind.name + " configs\n\n" + columns + kind.column + " | meaning" + rule)
		for _, k := range kind.keys {
			table, cell, text := &page, strings.ToLower(kind.name), k.Doc
			switch {
			case k.Unsupported:
				table, text = &refused, strings.TrimPrefix(text, unsupportedPrefix)
			case k.Ignored && k.Consequence == harmless:
				table, text = &harmlessly, strings.TrimPrefix(text, "Ignored: ")
			case k.Ignored:
				table, text = &ignored, k.Consequence
			default:
				cell = kind.cell(k)
			}
			fmt.Fprintf(table, "| %s | %s | %s | %s | %s |\n", code(k.Name), describeDefault(k), describeValues(k), cell, text)
		}
	}
	return page.String() +
		"\n## Ignored configs\n\n" + columns + "scope | consequence" + rule + ignored.String() +
		"\n## Configs that Gregor does not need\n\n" + columns + "scope | reason" + rule + harmlessly.String() +
		"\n## Refused configs\n\n" + columns + "scope | reason" + rule + refused.String()
}

func code(text string) string { return "`" + text + "`" }

func describeDefault(k *Key) string {
	if k.Name == "sasl.enabled.mechanisms" {
		return "all, although DescribeConfigs shows Kafka's " + code(k.Default)
	}
	text := code(k.Default)
	if k.Null {
		text = "not set"
	} else if k.Default == "" {
		text = "empty"
	}
	if situational[k.Name] {
		text += " †"
	}
	return text
}

func describeValues(k *Key) string {
	var kind string
	for name, t := range typeNames {
		if t == k.Type {
			kind = name
		}
	}
	switch _, _, _, bounded := k.bounds(); {
	case bounded:
		return kind + ", " + k.span()
	case k.Valid == "-" || k.Valid == "replicas": // the description explains a list of replicas
		return kind
	}
	words := code(strings.ReplaceAll(strings.TrimPrefix(k.Valid, "~"), "|", "`, `"))
	if k.Type == List {
		return "list of " + words
	}
	return words
}
