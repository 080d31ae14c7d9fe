// Writes keys sequentially. Prints `+NUMBER` for each acknowledged write and `-MESSAGE` for each error.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    os.Getenv("MASTER"),
		SentinelAddrs: strings.Split(os.Getenv("SENTINELS"), ","),
	})
	for number := 0; ; number++ {
		key := fmt.Sprintf("%s%d", os.Getenv("PREFIX"), number)
		if err := client.Set(context.Background(), key, "1", 0).Err(); err != nil {
			fmt.Printf("-%s\n", strings.Split(err.Error(), "\n")[0])
		} else {
			fmt.Printf("+%d\n", number)
		}
		time.Sleep(5 * time.Millisecond)
	}
}
