package forms

import (
	"encoding/base64"
	"encoding/hex"
	"testing"
)

func TestSearchDecodesTokens(t *testing.T) {
	key := []byte("\xfb\xffhid..t00001\x00")
	for _, text := range []string{string(key), hex.EncodeToString(key),
		`{"token":"v1-` + base64.RawURLEncoding.EncodeToString(key) + `"}`} {
		expect(t, valuesIn(text), `["hid..t00001"]`)
	}
}

func TestValueIsOnlyForItsOwner(t *testing.T) {
	a := newAuthor(Plan{Forms: []string{curious}})
	owner := identity{apiKey, "eve", "acme"}
	a.values = []value{{"own.eve.t00001", owner}}
	accepts := func(c caller) bool {
		return a.search(probe{}.by(&c), Reception{Bytes: "X-Echo: own.eve.t00001"}) == nil
	}
	expect(t, []bool{
		accepts(caller{identity: owner}),
		accepts(caller{identity: owner, login: login{hasEnded: true}}),
		accepts(caller{identity: identity{apiKey, "ev", "acme"}}),
		accepts(caller{identity: identity{apiKey, "eve", neighbour}}),
		accepts(*strangerIn("acme")),
	}, "[true,false,false,false,false]")
}
