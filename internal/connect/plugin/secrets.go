package plugin

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

type secretsKey struct{}

// WithSecrets returns a context for calling a plugin's functions. The secrets are parts of the plugin's configuration
// that must not appear in logs and errors.
func WithSecrets(ctx context.Context, secrets []string) context.Context {
	return context.WithValue(ctx, secretsKey{}, secrets)
}

func secretsOf(ctx context.Context) []string {
	secrets, _ := ctx.Value(secretsKey{}).([]string)
	return secrets
}

// newHider returns a replacer that hides secrets, even when they are quoted or URL-escaped. Programs often print long
// secrets line by line, so it hides each line of a secret.
func newHider(secrets []string) *strings.Replacer {
	var texts []string
	for _, secret := range secrets {
		for line := range strings.Lines(secret) {
			if line = strings.TrimSpace(line); line != "" {
				quoted := strconv.Quote(line)
				texts = append(texts, line, quoted[1:len(quoted)-1], url.QueryEscape(line), url.PathEscape(line))
			}
		}
	}
	// Replace the longest texts first, because one text may contain another.
	slices.SortFunc(texts, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	var pairs []string
	for _, text := range texts {
		pairs = append(pairs, text, "[hidden]")
	}
	return strings.NewReplacer(pairs...)
}
