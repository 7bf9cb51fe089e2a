// The command line of the Node.js programs of `scripts/compat verdicts`.
exports.name = process.env.UNIQUE_NAME

// The default connection timeout of one second would expire on a busy machine.
exports.client = { brokers: [process.env.KAFKA_BOOTSTRAP_SERVERS], connectionTimeout: 30000 }

exports.main = async programs => {
  const chosen = process.argv[2]
  if (!chosen) return console.log(Object.keys(programs).join(' '))
  try {
    await programs[chosen]()
    process.exit(0)
  } catch (error) {
    console.log(`FAILED: ${error.message}`)
    process.exit(1)
  }
}
