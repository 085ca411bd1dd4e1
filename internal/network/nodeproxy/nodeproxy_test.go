package nodeproxy

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRoutes(t *testing.T) {
	routes, err := Parse([]string{"prod=socks5://a:1?witness=10.0.0.1:22", "socks5h://user:pass=word@b:2"})
	require.NoError(t, err)
	require.Equal(t, "10.0.0.1:22", routes["prod"].Witness)
	for cluster, want := range map[string]string{"prod": "socks5://a:1", "lab": "socks5://b:2"} {
		p, err := Of(Select(With(context.Background(), routes), cluster))
		require.NoError(t, err)
		require.Equal(t, want, p.URL())
	}
	_, err = Dial(With(context.Background(), routes), "127.0.0.1:0", 0)
	require.ErrorContains(t, err, "set --cluster")

	delete(routes, "")
	p, err := Of(Select(With(context.Background(), routes), "lab"))
	require.NoError(t, err)
	require.Nil(t, p)
}

func FuzzParse(f *testing.F) {
	for _, invalid := range []string{"a:1", "http://a:1", "socks5://a", "socks5://a:1/b", "socks5://a:1?witness=b", "socks5://a:1?x=b:1", "socks5://a:1,socks5://b:1"} {
		_, err := Parse(strings.Split(invalid, ","))
		require.Error(f, err, invalid)
		f.Add(invalid)
	}
	f.Fuzz(func(t *testing.T, rest string) {
		if _, err := Parse([]string{"socks5://user:canary@" + rest}); err != nil {
			require.NotContains(t, err.Error(), "canary")
		}
	})
}
