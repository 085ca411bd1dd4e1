package diag

import (
	"encoding/json"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/remedy"
)

var reboot = remedy.Run("ichor node reboot %s", "w-1")

func TestNewf_KeepsAdviceOutOfTheCause(t *testing.T) {
	inner := New("it hangs").With(reboot)
	outer := Newf("w-1 is not Ready (%s), so w-2 waits", inner).With(reboot.As("reboot it"), remedy.Revert)
	require.Equal(t, "w-1 is not Ready (it hangs), so w-2 waits", outer.Cause())
	require.Equal(t, []remedy.Remedy{reboot, remedy.Revert}, outer.Remedies())
	require.Empty(t, Newf("the machine says: %s", inner.String()).Remedies(), "text never becomes a remedy")
}

func TestOf(t *testing.T) {
	err := fmt.Errorf("reading: %w (twice)", Wrap(io.EOF, reboot))
	require.ErrorIs(t, err, io.EOF)
	require.Equal(t, New("reading: EOF (twice)").With(reboot), Of(err))
}

func TestStore(t *testing.T) {
	m := New("it hangs").With(reboot.When("if <it> persists"))
	text, parts := Store(m)
	data, err := json.Marshal(parts)
	require.NoError(t, err)
	var decoded Message
	require.NoError(t, json.Unmarshal(data, &decoded))
	require.Equal(t, m, Load(text, decoded))
	require.Equal(t, New(text), Load(text, None), "a record may have only the text")
	require.Equal(t, New("it works"), Load("it works", decoded), "a program may set only the text")

	_, parts = Store(New("it works"))
	require.Zero(t, parts)
}

func TestMessage_IsAComparableValue(t *testing.T) {
	full := remedy.Do("stop \xff").Then(reboot.As("reboot it")).When("if it hangs")
	full.Awaits = "etcd is healthy"
	m := New("it hangs").With(full, remedy.Revert)

	data, err := json.Marshal(m)
	require.NoError(t, err)
	var decoded Message
	require.NoError(t, json.Unmarshal(data, &decoded))
	require.True(t, m == decoded)
	require.False(t, m == New("it hangs").With(full.Flag("--skip-drain"), remedy.Revert))

	m.Remedies()[0].Steps[1].Command[0] = "changed"
	full.Steps[0].Text = "stop \uFFFD"
	require.Equal(t, []remedy.Remedy{full, remedy.Revert}, m.Remedies())
}
