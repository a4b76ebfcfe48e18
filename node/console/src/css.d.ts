// esbuild gathers imported style sheets into console.css.
declare module "*.css";
