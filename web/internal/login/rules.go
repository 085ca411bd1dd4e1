package login

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/network/oidcconfig"
)

// claims are what a provider says about a user.
type claims struct {
	Subject  string     `json:"sub"`
	Username string     `json:"preferred_username"`
	Email    string     `json:"email"`
	Verified any        `json:"email_verified"`
	Groups   stringList `json:"groups"`
}

// stringList also accepts one string, as some providers send for a single group.
type stringList []string

// UnmarshalJSON implements json.Unmarshaler.
func (l *stringList) UnmarshalJSON(data []byte) error {
	var one string
	if json.Unmarshal(data, &one) == nil {
		*l = stringList{one}
		return nil
	}
	return json.Unmarshal(data, (*[]string)(l))
}

// emailVerified also accepts the string that some providers send.
func (c claims) emailVerified() bool { return c.Verified == true || c.Verified == "true" }

func checkRules(rules []string) error {
	if len(rules) == 0 {
		return errors.New("--oidc-issuer needs at least one --oidc-allow, such as group:platform or email:alice@example.com")
	}
	for _, rule := range rules {
		if err := oidcconfig.CheckRule(rule); err != nil {
			return err
		}
	}
	return nil
}

// matchingRule returns the first rule that admits a user, or "".
func matchingRule(rules []string, c claims) string {
	for _, rule := range rules {
		kind, value, _ := strings.Cut(rule, ":")
		if kind == "group" && slices.Contains(c.Groups, value) || kind == "subject" && c.Subject == value ||
			kind == "email" && c.emailVerified() && sameAddress(c.Email, value) {
			return rule
		}
	}
	return ""
}

// sameAddress ignores the case of ASCII letters only, because Unicode folds other characters to them.
func sameAddress(a, b string) bool { return len(a) == len(b) && strings.EqualFold(a, b) }
