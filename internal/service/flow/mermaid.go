package flow

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// Word names a kind for people.
func (k Kind) Word() string { return strings.ReplaceAll(string(k), "_", " ") }

// What says what a box is, such as "application, Java".
func (b Box) What() string {
	switch {
	case b.Kind == External:
		return b.Detail
	case b.Kind == Application:
		return strings.TrimSpace(b.Detail + " application")
	case b.User != "" && b.User != "ANONYMOUS":
		return b.Kind.Word() + ", user " + b.User
	}
	return b.Kind.Word()
}

// Mermaid returns the map as a flowchart in the language of Mermaid.
func (m Map) Mermaid() string {
	var w strings.Builder
	w.WriteString("flowchart LR\n")
	for _, sentence := range m.Incomplete {
		fmt.Fprintf(&w, "  %%%% %s\n", mermaidText(sentence))
	}
	numbers := map[string]int{}
	for i, b := range m.Boxes {
		numbers[b.ID] = i + 1
		fmt.Fprintf(&w, "  n%d"+mermaidShape(b.Kind)+"\n", i+1, mermaidText(b.Name)+"<br>"+mermaidText(b.What()))
	}
	for _, a := range m.Arrows {
		label := ""
		if a.Records != nil && *a.Records > 0 {
			label = `|"` + diagnose.Rate(*a.Records) + `/s"|`
		}
		if a.Loss != "" {
			label = `|"` + a.Loss + `"|`
		}
		line := "-->"
		if a.Guessed {
			line = "-.->"
		}
		fmt.Fprintf(&w, "  n%d %s%s n%d\n", numbers[a.From], line, label, numbers[a.To])
	}
	return w.String()
}

func mermaidShape(k Kind) string {
	switch k {
	case External:
		return `[("%s")]`
	case Topic, DeadLetters, Retries:
		return `(["%s"])`
	}
	return `["%s"]`
}

// mermaidText returns text that Mermaid shows as it is. A label can hold HTML, Markdown, icons and formulas, so all
// characters that could begin one are written as numbers. An underscore between letters or digits is no Markdown.
func mermaidText(text string) string {
	var w strings.Builder
	runes := []rune(text)
	isWord := func(i int) bool {
		return i >= 0 && i < len(runes) && (unicode.IsLetter(runes[i]) || unicode.IsDigit(runes[i]))
	}
	for i, r := range runes {
		isInside := isWord(i-1) && isWord(i+1)
		isListMarker := r == '.' && i+1 < len(runes) && runes[i+1] == ' '
		switch {
		case !unicode.IsGraphic(r):
			w.WriteRune('·')
		case isWord(i), r == ' ' && i > 0, r == ',', r == '.' && !isListMarker, (r == '-' || r == '_') && isInside:
			w.WriteRune(r)
		default:
			fmt.Fprintf(&w, "#%d;", r)
		}
	}
	return w.String()
}
