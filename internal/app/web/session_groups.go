package web

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// A session's groups may not fit into one cookie, which browsers limit to 4 KiB. Keeping only the groups that rules name
// today would lose a denial that is added tomorrow. So all groups are compressed, and spread over numbered cookies. The
// session's signature covers them: a session that lacks a part of its groups is not valid.

const (
	maxCookieValue = 3800
	// packedEnd marks the last cookie, because a browser may still have further ones from an earlier session.
	packedEnd = "."
)

// packGroups returns groups as text for cookies, or "" for the zero value.
func packGroups(groups auth.Groups) string {
	if groups == "" {
		return ""
	}
	var compressed bytes.Buffer
	w, _ := flate.NewWriter(&compressed, flate.DefaultCompression) // the level is valid, and a buffer does not fail
	_, _ = io.WriteString(w, string(groups))
	_ = w.Close()
	return base64.RawURLEncoding.EncodeToString(compressed.Bytes()) + packedEnd
}

// unpackGroups is the inverse of packGroups.
func unpackGroups(packed string) (auth.Groups, error) {
	if packed == "" {
		return "", nil
	}
	compressed := base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(strings.TrimSuffix(packed, packedEnd)))
	text, err := io.ReadAll(io.LimitReader(flate.NewReader(compressed), auth.MaxGroupsSize+1))
	if err != nil {
		return "", err
	}
	return auth.ParseGroups(string(text))
}

func (a *httpAccess) groupCookieName(number int) string {
	return a.cookieName() + "-groups" + strconv.Itoa(number)
}

// setGroupCookies stores packed groups in the browser.
func (a *httpAccess) setGroupCookies(w http.ResponseWriter, packed string, seconds int) {
	for number := 0; packed != ""; number++ {
		size := min(len(packed), maxCookieValue)
		http.SetCookie(w, newCookie(a.groupCookieName(number), packed[:size], seconds))
		packed = packed[size:]
	}
}

// groupCookies returns the packed groups in a request's cookies.
func (a *httpAccess) groupCookies(r *http.Request) (packed string) {
	for number := 0; !strings.HasSuffix(packed, packedEnd) && number <= 2*auth.MaxGroupsSize/maxCookieValue; number++ {
		cookie, err := r.Cookie(a.groupCookieName(number))
		if err != nil {
			break
		}
		packed += cookie.Value
	}
	return packed
}

// deleteGroupCookies removes the groups from the browser.
func (a *httpAccess) deleteGroupCookies(w http.ResponseWriter, r *http.Request) {
	for _, cookie := range r.Cookies() {
		if strings.HasPrefix(cookie.Name, a.cookieName()+"-groups") {
			http.SetCookie(w, newCookie(cookie.Name, "", -1))
		}
	}
}
