# Traefik takes its routes from the tags of clusterduck's clusters. Usage: traefik --configFile=traefik.yaml
# If the agent needs a token, set CONSUL_HTTP_TOKEN in Traefik's environment.
global:
  checkNewVersion: false
  sendAnonymousUsage: false
entryPoints:
  web:
    address: 127.0.0.1:8080
providers:
  # Traefik applies at most one change in this time. Its default is 2s.
  providersThrottleDuration: 100ms
  consulCatalog:
    endpoint:
      address: 127.0.0.1:8500
    # Uses blocking queries instead of polling every 15 s.
    watch: true
    # Routes only to clusters with the tag traefik.enable=true.
    exposedByDefault: false
