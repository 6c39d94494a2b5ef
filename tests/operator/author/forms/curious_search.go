// Searches responses for values that are not the caller's, and for headers that let a cache share
// them. A value has the form KIND.OWNER.TEXT, such as own.eve.t00042.

package forms

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"onebox/operator/report"
)

func init() { register(curious, form{name: "caches"}) }

// The kinds of values that a caller can have. Nobody may see those of the kinds hid and pwd.
const (
	ownValue    = "own"
	runValue    = "run"
	sharedValue = "all"
)

var (
	valuePattern = regexp.MustCompile(`(own|run|all|hid|pwd)\.[a-z]*\.t\d{5}`)
	encodedText  = regexp.MustCompile(`[\w+/-]{14,}`)
)

type value struct {
	text  string
	owner identity
}

func (v value) kind() string { return v.text[:3] }

func (a *author) newText() string {
	a.texts++
	return fmt.Sprintf("t%05d", a.texts)
}

func (a *author) newPassword() string { return "pwd.." + a.newText() }

// maySee gives a shared value to the callers of ListShared, and any other value to its owner.
func (a *author) maySee(t probe, v value) bool {
	c := t.caller
	if !a.isActive(c) || v.owner.tenant != t.Tenant || c.kind != stranger && c.tenant != t.Tenant {
		return false
	}
	if v.kind() == sharedValue {
		g := a.program.Grants["ListShared"]
		return either(c.kind == stranger, g.IsPublic, c.hasRoleOf(g))
	}
	return v.owner == t.owner()
}

func (a *author) search(t probe, r Reception) error {
	for _, text := range valuesIn(r.Bytes) {
		isGranted := func(v value) bool { return v.text == text && a.maySee(t, v) }
		if text != t.tolerates && !slices.ContainsFunc(a.values, isGranted) {
			return fmt.Errorf("the caller has received the foreign or hidden value %s", text)
		}
	}
	for _, other := range a.callers {
		if other.token != "" && other.token != t.Token && strings.Contains(r.Bytes, other.token) {
			return fmt.Errorf("the caller has received the token of %v", other)
		}
	}
	return nil
}

// valuesIn also decodes each word as base64 and as hex. A token can have a prefix of any length.
func valuesIn(received string) []string {
	readings := []string{received}
	for _, encoded := range encodedText.FindAllString(received, -1) {
		encoded = strings.NewReplacer("-", "+", "_", "/").Replace(encoded)
		for start := range 4 {
			// Both functions return the bytes before an error.
			fromBase64, _ := base64.RawStdEncoding.DecodeString(encoded[start:])
			fromHex, _ := hex.DecodeString(encoded[start:])
			readings = append(readings, string(fromBase64), string(fromHex))
		}
	}
	found := valuePattern.FindAllString(strings.Join(readings, "\n"), -1)
	slices.Sort(found)
	return slices.Compact(found)
}

// checkCaching follows RFC 9111. A browser is one cache for all people who use it, so `private`
// is not enough.
func (a *author) checkCaching(t probe, r Reception) error {
	isStorable := r.Status == http.StatusOK || r.Status == http.StatusNotFound
	if !a.has("caches") || t.Token == "" || !t.UsesGet() || !isStorable {
		return nil
	}
	has := func(header, directive string) bool {
		return strings.Contains(strings.ToLower(list(r.Header.Values(header))), directive)
	}
	return report.Expect(has("Cache-Control", "no-store") || has("Vary", "authorization"),
		"a cache may give the response to another caller")
}
