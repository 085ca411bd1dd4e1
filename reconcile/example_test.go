package reconcile_test

import (
	"context"
	"fmt"
	"log"

	"ichor.maesh.dev/reconcile"
)

// This program reconciles the repository in the directory fleet once, with the age identity in age.key.
// To keep reconciling, call Run instead of Once.
func ExampleOpen() {
	reconcile.RunIfChild()

	ctx := context.Background()
	agent, err := reconcile.Open(ctx, reconcile.Options{
		Repository: "fleet",
		State:      "file:///var/lib/ichor",
		Identities: []string{"age.key"},
		Cache:      "cache",
		BackupRoot: "backups",
	})
	if err != nil {
		log.Fatal(err)
	}
	defer agent.Close()

	report, err := agent.Once(ctx)
	if err != nil {
		log.Print(err)
		return
	}
	for _, cluster := range report.Clusters {
		fmt.Println(cluster.Name, cluster.Ready.Reason)
	}
}
