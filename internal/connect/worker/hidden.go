package worker

import "regexp"

// hiddenMark is what the console shows instead of a secret, also in the commands that it offers for copying.
const hiddenMark = "•••"

var (
	// hiddenSecret matches the mark as a whole value, and as the password or a parameter of a URL.
	hiddenSecret = regexp.MustCompile(`^\s*` + hiddenMark + `\s*$|:` + hiddenMark + `@|=` + hiddenMark)
	// recordText matches the options whose value goes into records, where the mark can be meant.
	recordText = regexp.MustCompile(`\.(replacement|static\.value|placeholder)$`)
)

// refuseHidden adds a problem for each option that would get the mark instead of its secret.
func refuseHidden(raw, stored map[string]string, found problems) {
	for key, value := range raw {
		if value != stored[key] && hiddenSecret.MatchString(value) && !recordText.MatchString(key) {
			found.add(key, hiddenMark, "the dots stand for a hidden secret; put the secret in their place")
		}
	}
}
