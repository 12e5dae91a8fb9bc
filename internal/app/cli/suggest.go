package cli

import "github.com/gregorhq/gregor/internal/protocol/config"

// didYouMean returns a suggestion to append to an error, or "".
func didYouMean(word string, names []string) string {
	if near := config.Nearest(word, names); near != "" {
		return `: did you mean "` + near + `"?`
	}
	return ""
}
