package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Number formats an integer with commas between thousands.
func Number[N int | int32 | int64](n N) string {
	text := strconv.FormatInt(int64(n), 10)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Count formats a number with a noun whose plural ends in s, such as "2 nodes".
func Count[N int | int32 | int64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return Number(n) + " " + noun
}

// Verb returns the form of a verb that agrees with a count.
func Verb[N int | int32 | int64](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// Rate formats a rate. It shows one decimal place for rates below 10, and none otherwise.
func Rate(r float64) string {
	if r < 10 {
		return strings.TrimSuffix(strconv.FormatFloat(r, 'f', 1, 64), ".0")
	}
	return Number(int64(math.Round(r)))
}

// Duration formats a duration in one unit, such as "10 min".
func Duration(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	}
	return Count(int64(d/(24*time.Hour)), "day")
}

// Names lists up to three names, and counts the rest: "a, b, c and 2 more".
func Names(names []string) string {
	switch n := len(names); {
	case n <= 1:
		return strings.Join(names, "")
	case n > 3:
		return strings.Join(names[:3], ", ") + " and " + Number(n-3) + " more"
	default:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
}

// Command returns a gregor command line. It quotes the arguments for a POSIX shell, because clients choose the names
// of groups and transactions, and people paste these commands.
func Command(arguments ...string) string {
	line := "gregor"
	for _, a := range arguments {
		if a == "" || strings.ContainsFunc(a, func(r rune) bool {
			return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') &&
				!strings.ContainsRune("-_.,:/@=+", r)
		}) {
			a = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
		}
		line += " " + a
	}
	return line
}

// CommandFor returns the line for a command, such as "topic alter", with its subject and its flags. The subject may begin
// with a hyphen.
func CommandFor(command, subject string, flags ...string) string {
	return commandForAll(command, []string{subject}, flags...)
}

func commandForAll(command string, subjects []string, flags ...string) string {
	looksLikeFlag := func(subject string) bool { return strings.HasPrefix(subject, "-") }
	if slices.ContainsFunc(subjects, looksLikeFlag) {
		return Command(slices.Concat(strings.Fields(command), flags, []string{"--"}, subjects)...)
	}
	return Command(slices.Concat(strings.Fields(command), subjects, flags)...)
}

// Clip truncates text that is longer than n bytes, and appends an ellipsis to it.
func Clip(text string, n int) string {
	if len(text) <= n {
		return text
	}
	return strings.ToValidUTF8(text[:n], "") + "…"
}
