// Logs in with Kerberos and prints the topics that the user sees.
//
// Arguments: ADDRESS SERVICE KRB5.CONF USER REALM KEYTAB
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/IBM/sarama"
)

func main() {
	config := sarama.NewConfig()
	config.Net.SASL.Enable = true
	config.Net.SASL.Mechanism = sarama.SASLTypeGSSAPI
	config.Net.SASL.GSSAPI = sarama.GSSAPIConfig{
		AuthType:           sarama.KRB5_KEYTAB_AUTH,
		ServiceName:        os.Args[2],
		KerberosConfigPath: os.Args[3],
		Username:           os.Args[4],
		Realm:              os.Args[5],
		KeyTabPath:         os.Args[6],
		DisablePAFXFAST:    true,
	}
	sarama.Logger = log.Default()
	client, err := sarama.NewClient(os.Args[1:2], config)
	if err != nil {
		log.Fatal(err)
	}
	topics, err := client.Topics()
	if err != nil {
		log.Fatal(err)
	}
	for _, topic := range topics {
		fmt.Println(topic)
	}
}
