package oauth

import (
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// ReadToken returns the token in a file. Callers read it before each use, because another program replaces the file
// before the token expires. Errors do not quote the file's content.
func ReadToken(file string) (string, error) {
	text, err := textfile.Read(file, textfile.Decode)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(text)
	isForeign := func(r rune) bool { return r <= ' ' || r > '~' }
	if strings.Count(token, ".") != 2 || strings.ContainsFunc(token, isForeign) { // a wrong path must not send out another secret
		return "", fmt.Errorf("%s must contain one JWT and nothing else", file)
	}
	return token, nil
}
