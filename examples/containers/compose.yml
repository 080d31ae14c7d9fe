# Three web servers that become nodes of the cluster "web". See docs/how-to/containers.md.
name: shop
services:
  web:
    image: nginx:stable
    restart: unless-stopped
    deploy:
      replicas: 3
    # Each container gets a random port of the host, which the agent finds.
    ports: ["80"]
    labels:
      clusterduck.cluster: web
      clusterduck.port: "80"
      clusterduck.weight: "10"
