package login

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"time"
)

// envelope is the encrypted content of a cookie. The server enforces the expiry.
type envelope[T any] struct {
	Expires time.Time
	Value   T
}

// cipher derives its key from the client secret. All agents with that secret accept each other's
// cookies, and a new secret ends every session.
func (l *Login) cipher() (cipher.AEAD, error) {
	secret, err := l.ClientSecret()
	if err != nil {
		return nil, err
	}
	key, err := hkdf.Key(sha256.New, []byte(secret), nil, "ichor login cookie\x00"+l.Issuer+"\x00"+l.ClientID, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func (l *Login) cookie(name, value string, maxAge int) *http.Cookie {
	c := &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: maxAge, HttpOnly: true, SameSite: http.SameSiteLaxMode}
	if l.origin.Scheme == "https" {
		c.Name, c.Secure = "__Host-"+name, true // Other hosts of the domain cannot set it.
	}
	return c
}

func setCookie[T any](l *Login, w http.ResponseWriter, name string, value T, life time.Duration) error {
	aead, err := l.cipher()
	if err != nil {
		return err
	}
	plain, err := json.Marshal(envelope[T]{l.Now().Add(life), value})
	if err != nil {
		return err
	}
	http.SetCookie(w, l.cookie(name, base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, plain, []byte(name))), int(life.Seconds())))
	return nil
}

// readCookie reports false for a cookie that is missing, changed, renamed or expired.
func readCookie[T any](l *Login, r *http.Request, name string) (value T, ok bool) {
	cookie, err := r.Cookie(l.cookie(name, "", 0).Name)
	if err != nil {
		return value, false
	}
	aead, err := l.cipher()
	if err != nil {
		return value, false
	}
	encrypted, _ := base64.RawURLEncoding.DecodeString(cookie.Value) // Open rejects a partial result.
	plain, err := aead.Open(nil, nil, encrypted, []byte(name))
	var content envelope[T]
	if err != nil || json.Unmarshal(plain, &content) != nil || !l.Now().Before(content.Expires) {
		return value, false
	}
	return content.Value, true
}

func (l *Login) deleteCookie(w http.ResponseWriter, name string) {
	http.SetCookie(w, l.cookie(name, "", -1))
}
