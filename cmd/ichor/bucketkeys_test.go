//go:build !unit

package main

import (
	"os"
	"sync"
	"testing"
)

// bucketKeys counts the tests that need the S3 server's keys in the environment.
var bucketKeys struct {
	sync.Mutex
	users int
}

// exportBucketKeys sets the AWS variables until the last test that needs them ends. Parallel tests
// cannot use t.Setenv.
func exportBucketKeys(t *testing.T) {
	keys := map[string]string{"AWS_ACCESS_KEY_ID": canaryAccess, "AWS_SECRET_ACCESS_KEY": canarySecret}
	bucketKeys.Lock()
	defer bucketKeys.Unlock()
	bucketKeys.users++
	for name, value := range keys {
		_ = os.Setenv(name, value)
	}
	t.Cleanup(func() {
		bucketKeys.Lock()
		defer bucketKeys.Unlock()
		if bucketKeys.users--; bucketKeys.users == 0 {
			for name := range keys {
				_ = os.Unsetenv(name)
			}
		}
	})
}
