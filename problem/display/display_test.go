package display

import (
	"encoding/json"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
)

var reboot = remedy.Run("ichor node reboot %s", "w-1")

func TestNewf_KeepsAdviceOutOfTheCause(t *testing.T) {
	inner := diag.New("it hangs").With(reboot)
	outer := diag.Newf("w-1 is not Ready (%s), so w-2 waits", inner).With(reboot.As("reboot it"), remedy.Revert)
	require.Equal(t, "w-1 is not Ready (it hangs), so w-2 waits", Cause(outer))
	require.Equal(t, []remedy.Remedy{reboot, remedy.Revert}, outer.Remedies())
	require.Empty(t, diag.Newf("the machine says: %s", Text(inner)).Remedies(), "text never becomes a remedy")
}

func TestOf(t *testing.T) {
	err := fmt.Errorf("reading: %w (twice)", diag.Wrap(io.EOF, reboot))
	require.ErrorIs(t, err, io.EOF)
	require.Equal(t, diag.New("reading: EOF (twice)").With(reboot), diag.Of(err))
}

func TestSplit(t *testing.T) {
	m := diag.New("it hangs").With(reboot.When("if <it> persists"))
	text, parts := Split(m)
	data, err := json.Marshal(parts)
	require.NoError(t, err)
	var decoded diag.Message
	require.NoError(t, json.Unmarshal(data, &decoded))
	require.Equal(t, m, diag.Load(text, decoded))
	require.Equal(t, diag.New(text), diag.Load(text, diag.None), "a record may have only the text")
	require.Equal(t, diag.New("it works"), diag.Load("it works", decoded), "a program may set only the text")

	data, err = json.Marshal(diag.New("it works"))
	require.NoError(t, err)
	require.JSONEq(t, `"it works"`, string(data), "a message without remedies is a string")
	require.NoError(t, json.Unmarshal(data, &decoded))
	require.Equal(t, diag.New("it works"), decoded)

	_, parts = Split(diag.New("it works"))
	require.Zero(t, parts)
}

func TestMessage_IsAComparableValue(t *testing.T) {
	full := remedy.Do("stop \xff").Then(reboot.As("reboot it")).When("if it hangs")
	full.Awaits = "etcd is healthy"
	m := diag.New("it hangs").With(full, remedy.Revert)

	data, err := json.Marshal(m)
	require.NoError(t, err)
	var decoded diag.Message
	require.NoError(t, json.Unmarshal(data, &decoded))
	require.True(t, m == decoded)
	require.False(t, m == diag.New("it hangs").With(full.Flag("--skip-drain"), remedy.Revert))

	m.Remedies()[0].Steps[1].Command[0] = "changed"
	full.Steps[0].Text = "stop \uFFFD"
	require.Equal(t, []remedy.Remedy{full, remedy.Revert}, m.Remedies())
}
