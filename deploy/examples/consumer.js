#!/usr/bin/env node
// A member of two shared groups. It processes one job at a time, and acknowledges
// it when the work is done. If the program dies, its jobs go to another member.
//
// While it works, it extends ack_timeout_s. On SIGTERM or SIGINT it unsubscribes,
// finishes the jobs that it was sent, and exits. Declare the groups, so that they
// keep their messages when the last member has unsubscribed:
//
//     avocetctl queues set '$queue/jobs' ack_timeout_s=30
//     avocetctl queues set '$share/mail/orders/+' declared=true ack_timeout_s=30
//     consumer.js mqtt://127.0.0.1:1883 worker-1       (npm: mqtt 4 or 5)
'use strict'
const mqtt = require('mqtt')

const FILTERS = ['$queue/jobs', '$share/mail/orders/+']
const EXTEND_INTERVAL_MS = 1000 // well below ack_timeout_s

// Replace this. In the example, the payload is a duration in seconds.
function work (seconds) {
  return new Promise(resolve => setTimeout(resolve, 1000 * Number(seconds)))
}

const [url, clientId] = process.argv.slice(2)
const client = mqtt.connect(url, {
  clientId,
  clean: false,
  resubscribe: false, // or subscribe() below is skipped, even for a lost session
  reconnectOnConnackError: true, // a node without a quorum refuses new clients
  keepalive: 600 // must exceed the longest job: nothing is read during one
})

client.on('connect', () => client.subscribe(FILTERS, { qos: 1 }))
client.on('error', error => console.log('failed', error.message))

// The library acknowledges when `done` is called. Its event 'message' comes
// before that, and cannot wait.
client.handleMessage = async (packet, done) => {
  const what = `${packet.topic} ${packet.payload}`
  console.log('begin', what)
  // An empty payload extends all jobs of this client.
  const extension = setInterval(() => client.publish('$job/extend', ''), EXTEND_INTERVAL_MS)
  await work(packet.payload)
  clearInterval(extension)
  console.log('done', what)
  done()
}

function stop () {
  if (!client.connected) process.exit()
  client.on('close', () => process.exit())
  // UNSUBACK follows the last job, so all jobs are acknowledged when it is read.
  client.unsubscribe(FILTERS, () => client.end())
}
process.once('SIGTERM', stop).once('SIGINT', stop)
